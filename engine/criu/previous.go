package criu

import (
	"slices"

	"drover/engine/image"
	"drover/engine/taskstate"
)

// steeredImage lists the sockets that a program steers. Only its presence counts: their state is in CRIU's images.
const steeredImage = "drover-steered.img"

// IsLostOnPrevious reports whether a file among the images stands for state that a host of protocol.Previous cannot restore.
// Such a host would ignore the file.
func IsLostOnPrevious(name string) bool {
	return slices.Contains([]string{taskstate.Image, taskstate.OwnersImage, ringsImage, peersImage, steeredImage}, name)
}

func saveSteered(images string, sockets []image.Socket) error {
	var ids []uint64
	for _, s := range sockets {
		if s.IsSteered() {
			ids = append(ids, s.ID)
		}
	}
	return saveList(images, steeredImage, ids)
}
