package sockets

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// cutImage lists the connections that were taken out of a dump, if any were. maxCut bounds what is read of it, in bytes.
const (
	cutImage = "drover-cut.img"
	maxCut   = 256 << 20
)

// CutPolicy says which connections a dump leaves behind.
type CutPolicy struct {
	Spec    workload.Spec
	Options engine.Options // of the dump
	// Leaves says that the tree moves away from the network that it is in, except for Address. A checkpoint does not: it
	// may be restored on this host, with its TCP connections.
	Leaves  bool
	Address netip.Addr
	// OwnNetwork says that the tree has a network namespace, which moves with it.
	OwnNetwork bool
	// NAT is set if the tree's network is behind its host's NAT, and connections may be reset.
	NAT NAT
}

// cuts reports whether a connection is left behind.
func (p CutPolicy) cuts(e image.End) bool {
	local, agreed := e.Local.Addr(), p.Options.ResetConnections
	switch e.Transport {
	case image.TCP:
		if e.HasLayer { // the dump has failed unless that is allowed
			return true
		}
		if p.NAT != nil {
			return p.NAT.Binds(e.Local, e.Peer) && !isPeer(e.Peer, p.Options)
		}
		_, service := AtPort(e.Peer)
		return p.Leaves && !p.OwnNetwork && local != p.Address && (!local.IsLoopback() || !e.Inside) && (agreed || service) && !p.inSet(e)
	case image.UDP:
		return agreed && !p.OwnNetwork && local != p.Address && !local.IsLoopback() && !local.IsUnspecified()
	}
	_, service := AtPath(e.Path)
	return (agreed || service) && !p.isLogSocket(e)
}

func (p CutPolicy) isLogSocket(e image.End) bool {
	return slices.ContainsFunc(p.Options.Outlets, func(o engine.Outlet) bool { return o.Inode == e.Inode })
}

// inSet reports whether a TCP connection may live on because other trees move with this one.
func (p CutPolicy) inSet(e image.End) bool {
	return isPeer(e.Peer, p.Options) || slices.ContainsFunc(p.Options.SetEnds, func(at netip.AddrPort) bool {
		if at.Port() == 0 {
			return at.Addr() == e.Local.Addr()
		}
		return e.Local.Addr().IsLoopback() && (at.Port() == e.Local.Port() || at.Port() == e.Peer.Port())
	})
}

// end is a tree's end of a connection that was left behind.
type end struct {
	image.End
	At Descriptor `json:"at"`
}

// Cut removes from a dump's images the connections that p leaves behind, and blanks the mapped caches of the host's
// services. It does not touch the tree.
func Cut(images string, p CutPolicy) error {
	if err := image.Blank(images, func(path string) bool { _, is := OfCache(p.Spec, path); return is }, staleCache()); err != nil {
		return errs.WrapAs(errs.Failed, err, "take the host's caches out of the images")
	}
	return errs.WrapAs(errs.Failed, cutConnections(images, p), "take connections out of the images")
}

func cutConnections(images string, p CutPolicy) error {
	all, err := image.Ends(images)
	if err == nil && p.Options.InSet {
		all, err = cutPairs(images, all, p)
	}
	if slices.ContainsFunc(all, func(e image.End) bool { return e.Waiting && !p.cuts(e) }) {
		return errs.New(errs.Failed, "another program has not accepted its unix connection yet: %w", engine.ErrMoment).WithNext("try again")
	}
	if all = slices.DeleteFunc(all, func(e image.End) bool { return !p.cuts(e) }); err != nil || len(all) == 0 {
		return err
	}
	descriptors, err := image.DescriptorsOf(images, all)
	if err != nil {
		return err
	}
	var list []end
	for _, e := range all {
		if d, has := descriptors[e.ID]; has && e.Transport != image.UDP {
			list = append(list, end{e, Descriptor(d)})
		}
	}
	text, err := json.Marshal(list)
	return errors.Join(err, image.Cut(images, all), os.WriteFile(filepath.Join(images, cutImage), text, 0o600))
}

// cutPairs takes out the unix connections with other members of the set, which the target makes anew (pairs.go). It
// returns the other connections, and fails if one of them is a unix connection that must not be left behind.
func cutPairs(images string, all []image.End, p CutPolicy) (others []image.End, err error) {
	ends, err := readPairs(images)
	if err != nil {
		return nil, err
	}
	inSet := map[uint32]bool{}
	for _, e := range ends {
		inSet[e.Inode] = true
	}
	var paired []image.End
	for _, e := range all {
		switch {
		case e.Transport == image.UnixStream && inSet[e.Inode]:
			paired = append(paired, e)
		case e.Transport == image.UnixStream && !e.Waiting && !p.isLogSocket(e) && (e.Path == "" || !p.cuts(e)):
			return nil, fmt.Errorf("the other end of its unix socket at %q is outside its set: %w", e.Path, engine.ErrUnsupported)
		default:
			others = append(others, e)
		}
	}
	return others, image.Cut(images, paired)
}

// CutConnections are the connections that Cut has taken out of a dump.
type CutConnections []end

// ReadCuts returns the connections that Cut has taken out of the dump in the directory images.
func ReadCuts(images string) (all CutConnections, err error) {
	f, err := os.Open(filepath.Join(images, cutImage))
	if err == nil {
		defer f.Close()
		err = json.NewDecoder(io.LimitReader(f, maxCut)).Decode(&all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.Invalid, "read %s: %w", cutImage, err).WithNext("take the images again")
	}
	return all, nil
}

// TCP returns only the TCP connections.
func (all CutConnections) TCP() (tcp []image.Connection) {
	for _, e := range all {
		if e.Transport == image.TCP {
			tcp = append(tcp, image.Connection{Local: e.Local, Peer: e.Peer, Accepted: e.Accepted})
		}
	}
	return tcp
}
