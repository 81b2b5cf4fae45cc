package programs

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
)

// maxPlan bounds the size of a plan's file.
const maxPlan = 16 << 20

// Plan says which copies take the place of which files of the next dump.
type Plan struct {
	Named    map[string]Cover  `json:"named,omitempty"`    // by the path
	Nameless map[string]string `json:"nameless,omitempty"` // names of copies, by image.ExternalFile
}

// Cover is a copy that is to be mounted over a path.
type Cover struct {
	Name  string `json:"name"`
	Under string `json:"under"` // the tree's mount that the path is in
}

// ReadPlan reads the plan in an output directory; nil if there is no store.
func ReadPlan(output string) (*Plan, error) {
	s, err := openStore(output)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // nothing has come along
	}
	if err != nil {
		return nil, err
	}
	defer s.dir.Close()
	var p Plan
	b, err := s.readPlan()
	if err == nil {
		err = json.Unmarshal(b, &p)
	}
	if err == nil {
		err = p.check(s)
	}
	if err != nil {
		return nil, errs.New(errs.Invalid, "read which programs come along in %s: %w", s.dir.Name(), err)
	}
	return &p, nil
}

func (s store) readPlan() ([]byte, error) {
	f, err := os.OpenFile(s.path(planFile), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxPlan))
}

// check refuses a plan that names anything but regular files of the store.
func (p *Plan) check(s store) error {
	for name := range p.names() {
		if info, err := os.Lstat(s.path(name)); err != nil || !copyName.MatchString(name) || !info.Mode().IsRegular() {
			return errs.New(errs.Invalid, "there is no copy %q", name)
		}
	}
	return nil
}

// write stores the plan. It does not rewrite an unchanged plan, because every restore point would then send the file
// again.
func (p *Plan) write(s store) error {
	b, err := json.Marshal(p)
	if was, _ := s.readPlan(); err != nil || bytes.Equal(b, was) {
		return err
	}
	if err := os.WriteFile(s.path(partFile), b, 0o600); err != nil {
		return err
	}
	return os.Rename(s.path(partFile), s.path(planFile))
}

// names returns the file names of the plan's copies.
func (p *Plan) names() map[string]bool {
	names := map[string]bool{}
	for _, c := range p.Named {
		names[c.Name] = true
	}
	for _, name := range p.Nameless {
		names[name] = true
	}
	return names
}

// Paths lists what the plan's copies are to cover.
func (p *Plan) Paths() []string { return slices.Sorted(maps.Keys(p.Named)) }

// Rebind changes a dump's images so that a restore takes the copies in an output directory. They are mounted over the
// paths in covered; the tree has the others open in the store.
func (p *Plan) Rebind(images, output string, covered []string) error {
	r := image.Rebinding{Dir: Inside, Earlier: isCopy, Copies: map[string]image.Copy{}}
	for id, name := range p.Nameless {
		r.Copies[id] = image.Copy{Name: name}
	}
	for file, c := range p.Named {
		to := image.Copy{Name: c.Name, Under: c.Under}
		if slices.Contains(covered, file) {
			to.Key = engine.SamePath + filepath.Join(output, Dir, c.Name)
		}
		r.Copies[file] = to
	}
	return image.Rebind(images, r)
}
