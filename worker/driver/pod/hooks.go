package pod

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/pod/kube"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/host/mounts"
	"drover/worker/network"
	"drover/worker/records"
)

// podImage is the file among the images that holds a podState.
const podImage = "drover-pod.img"

// podState is what a container of a pod needs besides its tree and its directories.
type podState struct {
	Log []byte `json:"log,omitempty"`
	// Versions are files of ConfigMaps, Secrets and the like, by where their volumes are mounted. The kubelet keeps those in
	// a directory that is named by the time, so the replacement lacks the paths that the tree has open.
	Versions map[string][]manager.HostFile `json:"versions,omitempty"`
	// Current names the version that was current in each of those volumes.
	Current map[string]string `json:"current,omitempty"`
}

// dumpPod returns the hook that ends exec sessions, writes podImage, flushes the pod's shared volumes, and relays its
// connections if the pod asks for that.
func dumpPod(r records.Record) hooks.Dump {
	c := *r.Place.Container
	saved := podState{Current: map[string]string{}}
	var cfg manager.Config
	return hooks.Dump{
		Name: hooks.Pod,
		Before: func(ctx context.Context, req *engine.DumpRequest) (err error) {
			if cfg, err = c.Config(); err != nil || r.Role != migration.Source {
				return err
			}
			freezeBetweenProbes(r, req)
			return endSessions(ctx, r)
		},
		WhileFrozen: func(engine.DumpRequest) (err error) {
			saved.Versions, err = openVersions(c, r.Pids(), saved.Current)
			return err
		},
		After: func(req engine.DumpRequest, _ engine.Hold) (err error) {
			images := files.Through(req.Images)
			var text []byte
			if saved.Log, err = kube.LastLog(c); err == nil {
				text, err = json.Marshal(saved)
			}
			err = errors.Join(err, os.WriteFile(filepath.Join(images, podImage), text, 0o600), leaveIPC(r, images), flushClaims(r),
				image.UndeleteMounts(images, kube.EditedSubPaths(c, cfg)))
			if err == nil && r.Spec.Relays() {
				err = relay(r, images)
			}
			return errs.Wrap(err, "save the rest of its pod")
		},
		Undo: func() error { return source{}.TakeBack(r) },
	}
}

// leaveIPC takes the pod's System V objects out of the images, unless this container is the one that restores them.
func leaveIPC(r records.Record, images string) error {
	all := image.SystemVImages(images)
	if len(all) == 0 {
		return nil
	}
	c := r.Place.Container
	switch users := kube.SystemVUsers(kube.PodContainers(*c)); {
	case len(users) > 1:
		return errs.New(errs.Refused, "the containers %s have System V memory attached", strings.Join(users, " and "))
	case len(users) == 1 && users[0] == c.Name, len(users) == 0 && r.Spec.Pod.First:
		return nil
	}
	var err error
	for _, file := range all {
		err = errors.Join(err, os.Remove(file))
	}
	return err
}

// flushClaims lets the target see what the container has written to volumes that every node has.
func flushClaims(r records.Record) error {
	if len(r.Spec.Pod.Claims) == 0 {
		return nil
	}
	c := r.Place.Container
	binds, err := c.Binds(true)
	for _, source := range binds {
		own := slices.ContainsFunc(c.Pod.Dirs, func(dir string) bool { return mounts.Below(dir, source) })
		if info, gone := os.Stat(source); !own && gone == nil && info.IsDir() && filepath.Base(source) != "etc-hosts" {
			err = errors.Join(err, flush(source))
		}
	}
	return err
}

// restorePod returns the hook that puts the content of podImage in place. If the pod's connections are relayed, the hook
// also drops its packets until the tree is released. After a restart of the worker, arrival.Sync lets them in instead.
func restorePod(r records.Record) hooks.Restore {
	c := *r.Place.Container
	var binds map[string]string
	return hooks.Restore{
		Name: hooks.Pod,
		Before: func(context.Context, *engine.RestoreRequest) (err error) {
			if binds, err = c.Binds(false); err != nil || !r.Spec.Relays() {
				return err
			}
			// The engine's own network lock is not enough: it ends when the restore of any of the pod's containers is aborted.
			return network.Silence(c.NetNS())
		},
		ImagesReady: func(req engine.RestoreRequest) error {
			var saved podState
			text, err := os.ReadFile(filepath.Join(files.Through(req.Images), podImage))
			if err == nil {
				err = json.Unmarshal(text, &saved)
			}
			err = errors.Join(err, placeVersions(c, binds, saved))
			return errs.WrapAs(errs.Failed, errors.Join(err, kube.AppendLog(c, saved.Log)), "put the rest of its pod in place")
		},
		BeforeCommit: func() error {
			if !r.Spec.Relays() {
				return nil
			}
			return network.LetIn(c.NetNS())
		},
	}
}
