package api

// MaxCommandOutput is how many trailing bytes of output a CommandState holds.
const MaxCommandOutput = 1 << 10

// CommandOrder tells a host to run a maintenance command as root. The first order with an ID settles whether the
// command runs. Later ones only query its state.
type CommandOrder struct {
	ID      string `json:"id"`
	Command string `json:"command"` // for /bin/sh -c
	Boot    string `json:"boot"`    // the command begins only while the host has this boot id
	By      string `json:"by"`      // who asked, for the host's log
	// Withdraw prevents the command from starting. It does not stop a running one.
	Withdraw bool `json:"withdraw,omitempty"`
	// Check only asks whether the host takes such orders, and decides nothing.
	Check bool `json:"check,omitempty"`
}

// CommandPhase is how far a command has come.
type CommandPhase string

const (
	CommandWithdrawn CommandPhase = "withdrawn" // it never runs
	CommandRefused   CommandPhase = "refused"   // it never runs; Output says why
	CommandRunning   CommandPhase = "running"
	CommandExited    CommandPhase = "exited"
	CommandKilled    CommandPhase = "killed" // by a signal, or with its host
)

// CommandState is the state of an order's command.
type CommandState struct {
	Phase  CommandPhase `json:"phase"`
	Exit   int          `json:"exit,omitempty"`
	Output string       `json:"output,omitempty"`
	Log    string       `json:"log,omitempty"` // the host's file with all of the output
	// Patched lists the packages that have changed since the command began, and may be truncated. Each line has the name,
	// the old version and the new version; a missing version is "-". Packages is the total count.
	Patched  string `json:"patched,omitempty"`
	Packages int    `json:"packages,omitempty"`
	// Shutdown says that a command that was killed was still running when its host began an orderly shutdown.
	// HalfInstalled says that dpkg has not finished with a package after such a command.
	Shutdown      bool `json:"shutdown,omitempty"`
	HalfInstalled bool `json:"half_installed,omitempty"`
}
