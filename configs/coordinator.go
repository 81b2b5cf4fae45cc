package configs

import "path/filepath"

// Coordinator configures one of the cluster's coordinators.
type Coordinator struct {
	Name      string `yaml:"name" help:"name in the cluster (default: the host name)"`
	Listen    string `yaml:"listen" help:"address to listen on"`
	Advertise string `yaml:"advertise" port:"7201" help:"host:port where other members reach this coordinator (default: the host name and the listen port)"`
	Peers     List   `yaml:"peers" port:"7201" help:"host:port of the other coordinators, if all have new addresses"`
	StateDir  string `yaml:"state_dir" help:"directory for the record, the certificate authority and this coordinator's identity"`
	Duty      string `yaml:"duty" words:",full,witness" help:"full, or witness: vote and keep the record, but never lead (default: full)"`
	Log       Log    `yaml:"log"`
}

// DefaultCoordinator returns the default coordinator configuration.
func DefaultCoordinator() Coordinator {
	return Coordinator{Listen: ":7201", StateDir: "/var/lib/drover-coordinator", Log: defaultLog}
}

// Validate reports all invalid values in c.
func (c Coordinator) Validate() error {
	var p Problems
	p.name("name", c.Name)
	p.address("listen", c.Listen, true)
	p.address("advertise", c.Advertise, c.Advertise == "")
	p.addresses("peers", c.Peers.Items())
	p.directory("state_dir", c.StateDir)
	p.words(&c)
	return p.err()
}

// Witness reports whether this coordinator never leads.
func (c Coordinator) Witness() bool { return c.Duty == "witness" }

// HostName returns this coordinator's name in the cluster.
func (c Coordinator) HostName() string { return hostName(c.Name) }

// Address returns the address at which other members reach this coordinator.
func (c Coordinator) Address() string { return advertised(c.Advertise, c.Listen) }

// IdentityDir returns the directory of the coordinator's key and certificates.
func (c Coordinator) IdentityDir() string { return filepath.Join(c.StateDir, "identity") }

// AuthorityFile returns the path of the private key of the cluster's certificate authority. Anyone who can read it has
// full control of the cluster.
func (c Coordinator) AuthorityFile() string { return filepath.Join(c.StateDir, "authority") }

// FoundingFile returns the path of the file that holds the settings of `drover cluster init` until they are in the
// record.
func (c Coordinator) FoundingFile() string { return filepath.Join(c.StateDir, "founding.json") }

// RecoveryKeyFile returns the path of the public half of the recovery key that `drover cluster init` has made.
func (c Coordinator) RecoveryKeyFile() string { return filepath.Join(c.StateDir, "recovery-key.pub") }
