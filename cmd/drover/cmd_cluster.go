package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/cmd/drover/internal/setup"
	"drover/configs"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
)

// Where daemons look for their configuration unless --config says otherwise.
const (
	workerFile      = "/etc/drover/worker.yaml"
	coordinatorFile = "/etc/drover/coordinator.yaml"
)

var pageClusterInit = page{
	use:   "init CLUSTER",
	short: "create a cluster on this machine",
	long: `Creates a cluster with this machine as its first coordinator. The command writes the certificate authority and the coordinator's identity to --state-dir, its configuration to /etc/drover/coordinator.yaml or --config, and the first administrator's client configuration to --client-dir. It generates the administrator's key unless --key is given.

It also writes a new recovery key to --recovery-key, or uses the key that is there. That key opens restore points and backups after the loss of all coordinators. The cluster gets only its public half, so move the file to a safe place.

It starts no daemon and overwrites no file. If drover-coordinator.service is installed, the coordinator's files are given to that unit's user.

Anyone who can read --state-dir controls the cluster. Clients and hosts trust the authority's public key, which the command prints.`,
	usual: "name advertise operator key recovery-key state-dir client-dir",
	example: `drover cluster init home --advertise alpha.example:7201
drover cluster init home --name c1 --advertise 10.0.0.1:7201 --operator alice --key ~/.ssh/id_ed25519.pub`,
	exits: exits{
		errs.NotFound: "the --key file does not exist",
		errs.Conflict: "one of the files already exists",
	},
	local: true,
}

func (a *app) cmdCluster() *cobra.Command {
	family := &cobra.Command{Use: "cluster", Short: "create, back up or restore a cluster, and manage its keys and rules"}
	family.AddCommand(a.cmdClusterInit(), a.cmdClusterRebuild(), a.cmdClusterKeys(),
		a.cmdClusterRecoveryKey(), a.cmdClusterBackup(), a.cmdClusterRestore(), a.cmdClusterUnmanaged())
	return family
}

func (a *app) cmdClusterInit() *cobra.Command {
	n := setup.Cluster{By: "drover cluster init"}
	cmd := a.command(pageClusterInit, nil)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		n.Name, n.File = args[0], coordinatorFile
		if a.config != "" {
			n.File = a.config
		}
		if n.Coordinator, err = configs.LoadCoordinator("", cmd.Flags()); err != nil {
			return err
		}
		if n.ClientDir, err = clientDir(n.ClientDir); err != nil {
			return err
		}
		n.RecoveryKey = cmp.Or(n.RecoveryKey, filepath.Join(n.ClientDir, "recovery.key"))
		authority, err := n.Create()
		if err == nil {
			err = chownToUnit(n.File, n.Coordinator)
		}
		if err != nil {
			return err
		}
		return a.Show(initView{n.Name, authority, n.Coordinator.HostName(), n.Coordinator.Address(), n.File, n.Operator, n.ClientFile(), n.RecoveryKey})
	}
	defaults := configs.DefaultCoordinator()
	configs.Flags(cmd.Flags(), &defaults)
	adminFlags(cmd, &n)
	cmd.Flags().StringVar(&n.RecoveryKey, "recovery-key", "", "file of the recovery key, or its public half (default: recovery.key in --client-dir)")
	return cmd
}

// adminFlags adds the flags for the administrator of a cluster that is founded or restored.
func adminFlags(cmd *cobra.Command, n *setup.Cluster) {
	cmd.Flags().StringVar(&n.ClientDir, "client-dir", "", "directory for the administrator's client.yaml and key (default: ~/.config/drover)")
	cmd.Flags().StringVar(&n.Operator, "operator", userName(), "name of the first administrator")
	cmd.Flag("operator").DefValue = "your user name"
	cmd.Flags().StringVar(&n.Key, "key", "", "the administrator's public SSH key, or its file (default: generate a key pair in --client-dir)")
}

// clientDir returns the absolute path of --client-dir, or its default.
func clientDir(given string) (string, error) {
	if given == "" {
		file, err := configs.ClientFile()
		if err != nil {
			return "", err
		}
		given = filepath.Dir(file)
	}
	dir, err := filepath.Abs(given)
	return dir, errs.WrapAs(errs.Invalid, err, "--client-dir")
}

func userName() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	if name := os.Getenv("USER"); name != "" {
		return name
	}
	return "admin"
}

// initView is the output for the user who created a cluster.
type initView struct {
	Cluster     string `json:"cluster"`
	Authority   string `json:"authority"`
	Coordinator string `json:"coordinator"`
	Address     string `json:"address"`
	Config      string `json:"config"`
	Operator    string `json:"operator"`
	Client      string `json:"client"`
	RecoveryKey string `json:"recovery_key"` // its file, or the public half that was given
}

func (v initView) WriteText(w io.Writer) {
	fmt.Fprintf(w, "made the cluster %s\n\n", v.Cluster)
	render.Fact(w, "authority", v.Authority)
	render.Fact(w, "coordinator", v.Coordinator+" at "+v.Address)
	render.Fact(w, "its config", v.Config)
	render.Fact(w, "operator", v.Operator+", admin")
	render.Fact(w, "client", v.Client)
	if render.Fact(w, "recovery key", v.RecoveryKey); recoverykey.Public(v.RecoveryKey).Check() != nil {
		render.Fact(w, "", keepApart)
	}
	fmt.Fprintf(w, "\nnext:\n  %s\n  drover --config %s token new --role worker\n", startWith("coordinator", v.Config), v.Client)
}
