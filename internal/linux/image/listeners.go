package image

import "slices"

// ListeningPorts returns the TCP ports on which a dumped tree listened, sorted.
func ListeningPorts(dir string) (ports []int, err error) {
	err = eachRecordIfAny(dir, filesImage, magicFiles, func(b []byte) error {
		file, _ := parse(b) // the numbers of fields are those of images/fdinfo.proto and images/sk-inet.proto
		if socket, has := file.message(4); has && socket.number(6) == tcpListen {
			ports = append(ports, int(socket.number(7)))
		}
		return nil
	})
	slices.Sort(ports)
	return slices.Compact(ports), err
}
