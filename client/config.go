package client

import (
	"cmp"
	"errors"
	"io/fs"
	"os"

	"github.com/spf13/pflag"

	"drover/configs"
	"drover/internal/errs"
)

// Config is the content of client.yaml. To connect, it needs Coordinators, each as host:port, and Authority.
type Config = configs.Client

// LoadConfig reads a configuration as the command line does. If file is "", it tries DROVER_CONFIG, the home directory
// and the machine-wide file, in that order. The environment overrides the file, and flags, which may be nil, override
// both.
func LoadConfig(file string, flags *pflag.FlagSet) (Config, error) {
	file = cmp.Or(file, configFile())
	cfg, err := configs.LoadClient(file, flags)
	if err != nil {
		return cfg, err
	}
	return cfg, checkConfig(cfg, file)
}

// configFile returns the file that LoadConfig reads by default. It returns "" if there is none, since the environment
// and flags may be enough.
func configFile() string {
	if file := os.Getenv("DROVER_CONFIG"); file != "" {
		return file
	}
	if file, err := configs.ClientFile(); err == nil && exists(file) {
		return file
	}
	if f, err := os.Open(configs.SharedClientFile); err == nil { // it may be readable only by root
		f.Close()
		return configs.SharedClientFile
	}
	return ""
}

// checkConfig returns an error unless cfg, which was read from file if that is not "", names a cluster.
func checkConfig(cfg Config, file string) error {
	switch {
	case len(cfg.Coordinators) == 0 && file != "":
		return errs.New(errs.Invalid, "configuration %s names no coordinator to ask", file).WithNext("put the cluster's into its list coordinators")
	case len(cfg.Coordinators) == 0:
		return noCluster(exists("/etc/drover/coordinator.yaml") || exists("/etc/drover/worker.yaml"))
	case cfg.Authority == "":
		return errs.New(errs.Invalid, "the cluster's authority is not configured: nobody could be trusted").
			WithNext("put the line that `drover cluster init` printed into client.yaml as authority")
	}
	return nil
}

// noCluster returns the error for a configuration that names no cluster. That can also happen on a member, whose
// membership does not configure its users' clients.
func noCluster(member bool) error {
	if member {
		return errs.New(errs.Invalid, "this machine belongs to a cluster, but no configuration of yours names it").
			WithNext("copy the client.yaml that `drover cluster init` wrote to %s, and have an admin list your key: drover operator set NAME --role ROLE --key FILE", configs.SharedClientFile)
	}
	return errs.New(errs.Invalid, "no cluster is configured: there is no coordinator to ask").
		WithNext("make a cluster with `drover cluster init CLUSTER`, or name a client.yaml with --config or DROVER_CONFIG")
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return !errors.Is(err, fs.ErrNotExist)
}
