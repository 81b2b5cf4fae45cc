package main

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/cmd/drover/internal/setup"
	"drover/configs"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/text"
)

var pageJoin = page{
	use:   "join [TOKEN]",
	short: "join this machine to a cluster",
	long: `Joins this machine to a cluster as a worker or coordinator. The command generates a key, has it certified, and writes the identity to --state-dir. It writes the configuration to /etc/drover/worker.yaml, /etc/drover/coordinator.yaml or --config, and starts no daemon.

The token, from drover token new, identifies the cluster and works once. Use "--token -" to keep it out of the process list. Check --advertise before joining, because the cluster records that address.`,
	more:  `If the reply is lost, repeat the command with the same token. On a machine that has joined before, the command asks the cluster, and leaves a member unchanged. A host that was removed joins again with a new key. One whose certificates have expired, or that has missed a change of the cluster's key, joins again with its old key, and keeps its services. A worker that runs meanwhile exits, so that systemd starts it with the new identity.`,
	usual: "token role name advertise",
	example: `drover join --role worker --token drover1.… --name beta --advertise beta.example:7202
drover token new --role coordinator | ssh c2 drover join --role coordinator --token - --name c2`,
	exits: exits{
		errs.Conflict:    "this machine has another identity or a removed coordinator's record, or the name is taken",
		errs.Unavailable: "no coordinator can be reached",
		errs.Timeout:     "a deadline passed",
		errs.Forbidden:   "the token is for another cluster, was used, or has expired",
	},
	local: true,
}

func (a *app) cmdJoin() *cobra.Command {
	var token, role string
	cmd := a.command(pageJoin, nil)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 && token == "" {
			token = args[0]
		}
		m, written, err := a.joiner(cmd, role)
		if err != nil {
			return err
		}
		already, err := m.Joined()
		if err != nil {
			return err
		}
		if !already || token != "" {
			if token, err = a.token(cmd, token); err != nil {
				return err
			}
		}
		ctx, stop := interruptible(cmd.Context())
		defer stop()
		if already {
			membership, err := m.Membership(ctx, token, written.coordinators)
			switch {
			case err != nil:
				return err
			case membership == setup.IsMember:
				if err := written.chownToUnit(); err != nil {
					return err
				}
				return a.Show(joinView{m.Role, m.Name, m.Address, written.file, true})
			case token == "":
				return errs.New(errs.Forbidden, "%s has joined once, and the cluster no longer takes it for a member", m.Name).
					WithNext("repeat the command with a token of drover token new")
			}
			m.Revoked = membership == setup.IsRemoved
		}
		reply, err := m.Join(ctx, token)
		if err != nil {
			return err
		}
		if err := written.write(reply.Coordinators); err != nil {
			return err
		}
		if err := written.chownToUnit(); err != nil {
			return err
		}
		return a.Show(joinView{m.Role, m.Name, m.Address, written.file, false})
	}
	cmd.Flags().StringVar(&token, "token", "", "the token, or - to read it from standard input; required")
	cmd.Flags().StringVar(&role, "role", pki.RoleWorker, "worker or coordinator")
	worker, coordinator := configs.DefaultWorker(), configs.DefaultCoordinator()
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	configs.Flags(all, &worker)
	both := pflag.NewFlagSet("", pflag.ContinueOnError)
	configs.Flags(both, &coordinator)
	all.AddFlagSet(both)
	all.VisitAll(func(f *pflag.Flag) {
		if other := both.Lookup(f.Name); other != nil && other.DefValue != f.DefValue {
			f.DefValue = "by role"
		}
		cmd.Flags().AddFlag(f)
	})
	return cmd
}

// joinConfig is the configuration that a machine gets when it joins.
type joinConfig struct {
	file  string
	write func(coordinators []string) error
	// chownToUnit makes the user of the daemon's systemd unit the owner of all written files.
	chownToUnit func() error
	// coordinators are the addresses that the configuration has already.
	coordinators []string
}

// joiner returns the member that this machine will become, according to its configuration and the flags.
func (a *app) joiner(cmd *cobra.Command, role string) (m setup.Member, c joinConfig, err error) {
	switch role {
	case pki.RoleWorker:
		m, c, err = a.workerJoiner(cmd.Flags())
	case pki.RoleCoordinator:
		m, c, err = a.coordinatorJoiner(cmd.Flags())
	default:
		err = badUse(cmd, "--role %q is neither worker nor coordinator", role)
	}
	if err == nil && m.Name == "" {
		err = errs.New(errs.Invalid, "this machine's host name cannot name a host").WithNext("choose one with --name")
	}
	return m, c, err
}

func (a *app) workerJoiner(flags *pflag.FlagSet) (setup.Member, joinConfig, error) {
	file, existing := a.configPath(workerFile)
	cfg, err := configs.LoadWorker(existing, flags)
	if err != nil {
		return setup.Member{}, joinConfig{}, err
	}
	cfg.Name, cfg.Advertise = cfg.HostName(), cfg.Address()
	write := func(coordinators []string) error {
		if existing != "" && len(cfg.Coordinators) == 0 {
			a.Say("%s was there and stays as it is: add the key coordinators: [%s]", file, strings.Join(coordinators, ", "))
		}
		if existing != "" {
			return nil
		}
		cfg.Coordinators = coordinators
		return configs.Write(file, "drover join", &cfg)
	}
	m := setup.Member{Role: pki.RoleWorker, Name: cfg.Name, Address: cfg.Advertise, Dir: cfg.IdentityDir()}
	m.JoinedFile = filepath.Join(cfg.StateDir, workload.JoinedFile)
	return m, joinConfig{file, write, func() error { return nil }, cfg.Coordinators}, nil // workers are root
}

func (a *app) coordinatorJoiner(flags *pflag.FlagSet) (setup.Member, joinConfig, error) {
	file, existing := a.configPath(coordinatorFile)
	cfg, err := configs.LoadCoordinator(existing, flags)
	if err != nil {
		return setup.Member{}, joinConfig{}, err
	}
	cfg.Name, cfg.Advertise = cfg.HostName(), cfg.Address()
	write := func([]string) error {
		if existing != "" {
			return nil
		}
		return configs.Write(file, "drover join", &cfg)
	}
	m := setup.Member{Role: pki.RoleCoordinator, Name: cfg.Name, Address: cfg.Advertise, Dir: cfg.IdentityDir(), AuthorityFile: cfg.AuthorityFile()}
	return m, joinConfig{file, write, func() error { return chownToUnit(file, cfg) }, []string{cfg.Advertise}}, nil
}

// configPath returns the path of the configuration. existing is the same path if the file exists, and "" otherwise. An
// existing file is read, not overwritten.
func (a *app) configPath(standard string) (file, existing string) {
	file = standard
	if a.config != "" {
		file = a.config
	}
	if there(file) {
		existing = file
	}
	return file, existing
}

// token returns the given join token, or reads one.
func (a *app) token(cmd *cobra.Command, given string) (string, error) {
	switch given {
	case "":
		return "", badUse(cmd, "--token is missing")
	case "-":
		content, err := io.ReadAll(io.LimitReader(a.in, 16<<10))
		if err != nil {
			return "", errs.New(errs.Failed, "read the token: %w", err)
		}
		text, _ := text.Decode(content)                          // what is no text is no token
		word, _, _ := strings.Cut(strings.TrimSpace(text), "\n") // drover token new prints more below it
		return strings.TrimSpace(word), nil
	}
	return given, nil
}

// joinView says what a machine has become.
type joinView struct {
	Role    string `json:"role"`
	Name    string `json:"name"`
	Address string `json:"address"`
	Config  string `json:"config"`
	Already bool   `json:"already"`
}

func (v joinView) WriteText(w io.Writer) {
	if v.Already {
		fmt.Fprintf(w, "this machine has joined already: %s %s\n", v.Role, v.Name)
	} else {
		fmt.Fprintf(w, "joined as %s %s, reached at %s\n", v.Role, v.Name, v.Address)
	}
	fmt.Fprintf(w, "next: %s\n", startWith(v.Role, v.Config))
}
