package criu

import (
	"context"
	"slices"

	"drover/engine"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

// CRIU refuses a unix connection that is not accepted yet if its client has sent something or has closed it (see unaccepted.go).
// A web server in front of a busy application always has some. Stopping it first does not help: php-fpm accepts no further
// connection until the client has closed the last.
//
// A restore point with engine.Options.ResetConnections has all connections with other programs as reset ones, and needs none
// of their data. So CRIU is told that there is none. Nothing changes in the tree or in the kernel.

// hideBacklog keeps CRIU from refusing the stopped tree's unaccepted connections with other programs, if they are left out
// anyway. CRIU lists the sockets next.
func (d *dump) hideBacklog(ctx context.Context, o engine.Options) error {
	if !o.ResetConnections || !d.open || d.engine.injector == nil || !inject.Supported {
		return nil
	}
	all, err := unixSocketsOf(d.tree.Pid)
	if err != nil || !hasRefusedBacklog(all) {
		return errs.WrapAs(errs.Failed, err, "dump pid %d: list unix sockets", d.tree.Pid)
	}
	holders := socketHolders(proc.Tree(d.tree.Pid, d.tree.Cgroup))
	inodes := backlogWithOthers(all, func(inode uint32) bool { return holders[inode] != nil })
	if len(inodes) == 0 {
		return nil
	}
	injector, err := d.engine.injector()
	if err == nil {
		d.s.beside = append(d.s.beside, injectorCloser{injector})
		err = injector.HideBacklog(ctx, d.s.cmd.Process.Pid, inodes)
	}
	if err != nil {
		d.engine.log.Warn("the dump fails if a unix connection is still not accepted", "pid", d.tree.Pid, "error", err)
	}
	return nil
}

type injectorCloser struct{ *inject.Injector }

func (c injectorCloser) Close() error {
	c.Injector.Close()
	return nil
}

// isRefused reports whether CRIU refuses the unaccepted connection of a client.
func isRefused(all map[uint32]socktab.Unix, client uint32) bool {
	return client == 0 || all[client].Unread > 0
}

func hasRefusedBacklog(all map[uint32]socktab.Unix) bool {
	for _, listener := range all {
		if slices.ContainsFunc(listener.Waiting, func(client uint32) bool { return isRefused(all, client) }) {
			return true
		}
	}
	return false
}

// backlogWithOthers returns the tree's sockets at which CRIU would refuse a connection with another program: its clients of
// listeners outside, and its listeners with closed connections. Nothing says whose those were, so they count as another
// program's only if such a one waits there too, and none of the tree's.
func backlogWithOthers(all map[uint32]socktab.Unix, isOwn func(inode uint32) bool) (inodes []uint32) {
	isStranger := func(client uint32) bool { return client != 0 && !isOwn(client) }
	for inode, listener := range all {
		if !isOwn(inode) {
			for _, client := range listener.Waiting {
				if isOwn(client) && isRefused(all, client) {
					inodes = append(inodes, client)
				}
			}
			continue
		}
		if slices.Contains(listener.Waiting, 0) && slices.ContainsFunc(listener.Waiting, isStranger) && !slices.ContainsFunc(listener.Waiting, isOwn) {
			inodes = append(inodes, inode)
		}
	}
	return inodes
}
