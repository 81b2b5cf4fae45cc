package image

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// Kinds returns a name for each kind of image, task, mapping and open file in a dump, sorted. It ignores how many there are,
// and their contents. So a restore does the same sorts of things for dumps with the same kinds.
func Kinds(dir string) ([]string, error) {
	kinds := kindSet{}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if name, isImage := strings.CutSuffix(e.Name(), ".img"); isImage {
			kinds["image "+imageNumber.ReplaceAllString(name, "")] = true
		}
	}
	if err := kinds.addTasks(dir); err != nil {
		return nil, err
	}
	if err := kinds.addFiles(dir); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(kinds)), nil
}

var (
	imageNumber = regexp.MustCompile(`-[0-9a-f]+$`)
	digits      = regexp.MustCompile(`[0-9]+`)
)

type kindSet map[string]bool

func (kinds kindSet) addTasks(dir string) error {
	tasks, err := ReadTasks(dir)
	if err != nil {
		return err
	}
	met := map[mapping]bool{}
	for i, t := range tasks {
		kinds[fmt.Sprint("task ", t.State, i == 0, len(t.Threads) > 1)] = true
		if t.State == Zombie {
			continue
		}
		all, err := readMappings(dir, uint64(t.Pid))
		if err != nil {
			return err
		}
		for _, m := range all {
			met[mapping{flags: m.flags, status: m.status, advice: m.advice}] = true
		}
	}
	for m := range met {
		kinds[fmt.Sprintf("mapping %x %x %x", m.flags, m.status, m.advice)] = true
	}
	return nil
}

// signalFields are the numbers of the field fown, by the type of the file. The other numbers of fields here are those of
// regfile.proto, sk-inet.proto and sk-unix.proto in CRIU's images/.
var signalFields = map[uint64]protowire.Number{typeRegular: 5, typePipe: 4, typeInet: 13, typeUnix: 9}

func (kinds kindSet) addFiles(dir string) error {
	var file, about fields
	var peers []uint64
	sockets := map[uint64]bool{} // the unix ones, by inode
	err := eachRecordIfAny(dir, filesImage, magicFiles, func(b []byte) error {
		var ok bool
		if file, ok = parseInto(file, b); ok && len(file) > 0 {
			about, ok = parseInto(about, file[len(file)-1].bytes)
		}
		if !ok {
			return bad(filesImage, "its entry cannot be read")
		}
		typ := file.number(1)
		kind := fmt.Sprint("file ", typ)
		if owner, has := about.message(signalFields[typ]); has && owner.number(5) != 0 {
			kinds[fmt.Sprint(kind, " signals ", owner.number(4))] = true
		}
		switch typ {
		case typeRegular:
			kind += fmt.Sprintf(" %o %o %s", about.number(10)&unix.S_IFMT, about.number(2)&(unix.O_ACCMODE|unix.O_PATH|unix.O_DIRECT), placeOf(about.text(6)))
		case typeInet:
			kind += fmt.Sprint(" ", about.number(3), about.number(4), about.number(5), about.number(6), about.has(17))
		case typeUnix:
			name := about.text(11)
			kind += fmt.Sprint(" ", about.number(3), about.number(4), about.number(6), about.number(8) != 0, about.number(15), name != "", strings.HasPrefix(name, "\x00"))
			sockets[about.number(2)], peers = true, append(peers, about.number(8))
		}
		kinds[kind] = true
		return nil
	})
	if slices.ContainsFunc(peers, func(peer uint64) bool { return peer != 0 && !sockets[peer] }) {
		kinds["unix socket without its peer"] = true
	}
	return err
}

// placeOf returns the top directory of a path. For the kernel's files it returns the whole path without its numbers.
func placeOf(path string) string {
	parts := strings.SplitN(path, "/", 4)
	switch {
	case len(parts) < 3:
		return "/"
	case parts[1] == "var", parts[1] == "dev" && parts[2] == "shm":
		return parts[1] + "/" + parts[2]
	case parts[1] == "proc", parts[1] == "sys", parts[1] == "dev":
		return digits.ReplaceAllString(path, "")
	}
	return parts[1]
}
