package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/cmd/drover/internal/setup"
	"drover/coordinator/api"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/protocol"
)

var pageClusterRecoveryKey = page{
	use:   "recovery-key FILE",
	short: "set the key that opens restore points and backups without a coordinator",
	long: `Makes the key in FILE the cluster's recovery key. If FILE does not exist, a new key is written to it first. FILE may also be the public half, which begins with age1. drover cluster init makes a key, so this is for older clusters and for replacing it.

The cluster gets only the public half. It encrypts its backups for it, and stores each service's key with the restore points in the same way. Each protected service takes a point at once. Keep FILE away from the cluster's machines: with a backup it controls the cluster, and without it nothing survives the loss of all coordinators.

With only one coordinator, drover health warns until it knows that the key is elsewhere, and drover protect refuses if that machine is also a host. Show that by running this command on a machine outside the cluster, or say it by giving the public half once you have moved the file away.

Repeating the command changes nothing else, and shows whether FILE is the cluster's key. After --replace, keep the old key as long as backups and off-site points from before.`,
	example: `drover cluster recovery-key recovery.key
drover cluster recovery-key new.key --replace`,
	exits: exits{
		errs.Conflict: "the cluster has another recovery key",
		errs.Refused:  "the public half was given, and the key is still where drover cluster init has put it",
	},
}

// keepApart is the advice for a new recovery key.
const keepApart = "move it away from the cluster's machines: it is the only way back if all coordinators are lost"

func (a *app) cmdClusterRecoveryKey() *cobra.Command {
	var replace bool
	cmd := a.command(pageClusterRecoveryKey, a.askOne(func(ctx context.Context, c *cluster, file string) error {
		before, err := c.Cluster(ctx)
		if err != nil {
			return err
		}
		public, made, err := setup.RecoveryKey(file)
		if err != nil {
			return err
		}
		apart, err := keptApart(ctx, c, before, file, public)
		if err != nil {
			return err
		}
		if apart && before.Format == protocol.Previous { // such a record cannot say so
			if before.RecoveryKey == public {
				return errs.New(errs.Conflict, "where the recovery key is kept can be recorded once all coordinators and hosts are upgraded").
					WithNext("upgrade those that drover status names, and repeat the command")
			}
			apart = false
		}
		if err := c.SetRecoveryKey(ctx, api.RecoveryKeyRequest{Key: public, Replace: replace, Apart: apart}); err != nil {
			if kind := errs.KindOf(err); made && (kind == errs.Conflict || kind == errs.Forbidden) { // else the record may have it
				os.Remove(file)
			}
			return err
		}
		view := recoveryKeyView{Key: public, Already: before.RecoveryKey == public, Apart: apart}
		if made {
			view.Written = file
		}
		return a.Show(view)
	}))
	cmd.Flags().BoolVar(&replace, "replace", false, "replace the key that the cluster has")
	return cmd
}

// keptApart reports whether the secret half of a recovery key is outside the cluster's machines: the command has read it
// on another machine, or the admin says so by giving only the public half.
func keptApart(ctx context.Context, c *cluster, st api.ClusterStatus, given string, public recoverykey.Public) (bool, error) {
	hosts, err := c.Hosts(ctx)
	if err != nil {
		return false, err
	}
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // only Linux has one, and runs members
	boot := strings.TrimSpace(string(id))
	member := boot != "" && (slices.ContainsFunc(st.Coordinators, func(m api.CoordinatorState) bool { return m.Boot == boot }) ||
		slices.ContainsFunc(hosts, func(h api.Host) bool { return strings.HasPrefix(h.Facts.Boot, boot) }))
	if !member || given != string(public) {
		return !member, nil
	}
	dir, _ := clientDir("") // without a home, there is no file either
	file := filepath.Join(dir, "recovery.key")
	if key, err := recoverykey.Load(file, nil); err == nil && key.Public() == public {
		return false, errs.New(errs.Refused, "the recovery key is still in %s, on a machine of the cluster", file).
			WithNext("move it to a safe place outside the cluster, and repeat the command")
	}
	return true, nil
}

type recoveryKeyView struct {
	Key     recoverykey.Public `json:"key"`
	Written string             `json:"written,omitempty"` // the file of a new key
	Apart   bool               `json:"apart,omitempty"`   // this command has shown it to be outside the cluster's machines
	Already bool               `json:"already"`
}

func (v recoveryKeyView) WriteText(w io.Writer) {
	if v.Already {
		fmt.Fprintf(w, "%s is the cluster's recovery key already\n", v.Key)
	} else {
		fmt.Fprintf(w, "the cluster's recovery key is %s\n", v.Key)
	}
	if v.Written != "" {
		render.Fact(w, "secret half", v.Written+"; "+keepApart)
	}
	if v.Apart {
		render.Fact(w, "kept", "outside the cluster's machines")
	}
}

// recoveryKeyFlag is --recovery-key, for a command that opens something with the secret half.
type recoveryKeyFlag struct{ file string }

func (f *recoveryKeyFlag) add(cmd *cobra.Command, more string) {
	cmd.Flags().StringVar(&f.file, "recovery-key", "", "file of the recovery key, or - for standard input"+more)
}

// load returns the key, or nil if the flag is not given.
func (f recoveryKeyFlag) load(a *app) (*recoverykey.Key, error) {
	if f.file == "" {
		return nil, nil //nolint:nilnil // there is none
	}
	key, err := recoverykey.Load(f.file, a.in)
	return &key, err
}

// warnOfNoRecoveryKey warns if restore points could not be decrypted after the loss of all coordinators.
func (a *app) warnOfNoRecoveryKey(ctx context.Context, c *cluster) {
	if st, err := c.Cluster(ctx); err == nil && render.Cluster(st).LacksRecoveryKey() {
		a.Say("%s", render.NoRecoveryKey)
	}
}
