package configs

import (
	"os"
	"path/filepath"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/internal/errs"
	"drover/internal/model/migration"
)

// Client configures the commands that an operator runs.
type Client struct {
	Coordinators []string `yaml:"coordinators" port:"7201" help:"host:port of the coordinators, tried in this order"`
	Authority    string   `yaml:"authority" help:"public key of the cluster's certificate authority, as printed by drover cluster init"`
	Identity     string   `yaml:"identity" help:"private SSH key file, tried before the keys in your SSH agent and in ~/.ssh"`
	Migrate      Migrate  `yaml:"migrate"`
}

// Migrate holds the defaults of `drover migrate` and `drover drain`. Flags override them.
type Migrate struct {
	Policy      string        `yaml:"policy" words:"gentle,fast,must-move" help:"gentle, fast or must-move; sets the defaults of other keys"`
	Downtime    time.Duration `yaml:"downtime" help:"the pause to aim for; the service is frozen once the prediction fits it"`
	MaxRounds   int           `yaml:"max_rounds" help:"maximum number of rounds (default: set by the policy)"`
	Probation   time.Duration `yaml:"probation" help:"how long the source is held after the release"`
	Deadline    time.Duration `yaml:"deadline" help:"roll back if no verdict comes within this time"`
	Bandwidth   Size          `yaml:"bandwidth" help:"bytes per second on the wire (default: set by the policy)"`
	Fill        string        `yaml:"fill" words:",held,running" help:"fill in memory before the service runs (held) or while it runs (running) (default: chosen by size)"`
	Compression string        `yaml:"compression" words:",none,s2,zstd" help:"none, s2 or zstd (default: adapt to the link and the CPUs)"`
	Tracker     string        `yaml:"tracker" words:",wp,softdirty,hash" help:"wp, softdirty or hash (default: the best available)"`
}

// DefaultClient returns the default client configuration.
func DefaultClient() Client {
	return Client{
		Coordinators: []string{},
		Migrate: Migrate{
			Policy:    "fast",
			Downtime:  migration.DefaultDowntime,
			Probation: migration.DefaultProbation,
			Deadline:  migration.DefaultDeadline,
		},
	}
}

// Validate reports all invalid values in c. A client that has no cluster configured yet is valid.
func (c Client) Validate() error {
	var p Problems
	p.addresses("coordinators", c.Coordinators)
	if c.Authority != "" {
		if _, _, _, _, err := ssh.ParseAuthorizedKey([]byte(c.Authority)); err != nil {
			p.add("authority", "%q is not a public key such as `ssh-ed25519 AAAA…`", c.Authority)
		}
	}
	if c.Identity != "" && !filepath.IsAbs(c.Identity) {
		p.add("identity", "%q is not an absolute path", c.Identity)
	}
	most := func(key string, have, most time.Duration) {
		if have <= 0 || have > most {
			p.add(key, "%s is not more than 0 and at most %s", have, most)
		}
	}
	most("migrate.downtime", c.Migrate.Downtime, migration.MaxDowntime)
	most("migrate.probation", c.Migrate.Probation, migration.MaxProbation)
	most("migrate.deadline", c.Migrate.Deadline, migration.MaxDeadline)
	if r := c.Migrate.MaxRounds; r < 0 || r > 64 {
		p.add("migrate.max_rounds", "%d is not between 1 and 64", r)
	}
	if c.Migrate.Bandwidth < 0 {
		p.add("migrate.bandwidth", "%d is negative", int64(c.Migrate.Bandwidth))
	}
	p.words(&c)
	return p.err()
}

// SharedClientFile is the configuration file for operators who do not have their own.
const SharedClientFile = "/etc/drover/client.yaml"

// ClientFile returns the default path of the operator's own configuration file.
func ClientFile() (string, error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", errs.New(errs.NotFound, "find your configuration: %w", err).WithNext("name the file with --config")
	}
	return filepath.Join(dir, "drover", "client.yaml"), nil
}
