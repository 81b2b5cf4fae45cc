package criu

import (
	"slices"
	"testing"

	"drover/internal/linux/socktab"
)

func TestOnlyTheBacklogWithOtherProgramsIsHidden(t *testing.T) {
	const ownListener, ownSilent, ownSender, otherListener, otherSender, closed = 1, 2, 3, 11, 12, 0
	for name, c := range map[string]struct {
		listener      uint32
		waiting, want []uint32
	}{
		"a request to another program":         {otherListener, []uint32{ownSilent, ownSender, otherSender, closed}, []uint32{ownSender}},
		"a request within the tree":            {ownListener, []uint32{ownSender}, nil},
		"requests of another program":          {ownListener, []uint32{otherSender}, nil},
		"a closed one among another program's": {ownListener, []uint32{otherSender, closed}, []uint32{ownListener}},
		"a closed one that may be the tree's":  {ownListener, []uint32{otherSender, ownSilent, closed}, nil},
		"a closed one alone":                   {ownListener, []uint32{closed}, nil},
	} {
		all := map[uint32]socktab.Unix{c.listener: {Waiting: c.waiting}, ownSilent: {}, ownSender: {Unread: 1}, otherSender: {Unread: 1}}
		got := backlogWithOthers(all, func(inode uint32) bool { return inode >= ownListener && inode <= ownSender })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v are hidden, want %v", name, got, c.want)
		}
	}
}
