package pki

import (
	"slices"
	"strings"

	"drover/internal/errs"
)

// Roles of a principal.
const (
	RoleWorker      = "worker"
	RoleCoordinator = "coordinator"
	RoleOperator    = "operator" // a person; Level says what they may do
	RoleLapsed      = "lapsed"   // a worker with expired certificates; it may only renew them
	RoleJoin        = "join"     // a token holder; it may only join, with the role in Level
)

// Levels of an operator. Each includes the rights of those before it.
const (
	LevelViewer   = "viewer"
	LevelMover    = "mover" // moves trees between hosts, starts none
	LevelOperator = "operator"
	LevelAdmin    = "admin"
)

// LevelPods is the level of drover-kube. It ranks below LevelViewer, so no check of a level admits it. A coordinator
// serves it a few calls about pods apart from all others.
const LevelPods = "pods"

// levels lists the valid values of Level for each role. An operator's levels are in order of increasing rank.
var levels = map[string][]string{
	RoleWorker:      {""},
	RoleCoordinator: {""},
	RoleOperator:    {LevelPods, LevelViewer, LevelMover, LevelOperator, LevelAdmin},
	RoleJoin:        {RoleWorker, RoleCoordinator},
	RoleLapsed:      {""},
	RoleTransfer:    {""},
}

// MaxName bounds a principal's name, in bytes.
const MaxName = 64

// Principal identifies a peer. Certificates contain its text form, such as "worker:alpha" or "operator:alice:admin".
// That includes host certificates, so a worker cannot pose as a coordinator with the same name.
type Principal struct {
	Role  string
	Name  string
	Level string
}

// Worker returns the principal of a host's daemon.
func Worker(name string) Principal { return Principal{Role: RoleWorker, Name: name} }

// Coordinator returns the principal of a coordinator's daemon.
func Coordinator(name string) Principal { return Principal{Role: RoleCoordinator, Name: name} }

func (p Principal) String() string {
	if p.Level == "" {
		return p.Role + ":" + p.Name
	}
	return p.Role + ":" + p.Name + ":" + p.Level
}

// AtLeast reports whether p is an operator of that level or a higher one.
func (p Principal) AtLeast(level string) bool {
	have, want := slices.Index(levels[RoleOperator], p.Level), slices.Index(levels[RoleOperator], level)
	return p.Role == RoleOperator && want >= 0 && have >= want
}

// ParsePrincipal reads the text form and accepts only what Valid accepts.
func ParsePrincipal(s string) (Principal, error) {
	if len(s) > 4*MaxName {
		return Principal{}, errs.New(errs.Invalid, "a principal of %d bytes is too long", len(s))
	}
	role, rest, _ := strings.Cut(s, ":")
	name, level, _ := strings.Cut(rest, ":")
	p := Principal{Role: role, Name: name, Level: level}
	if err := p.Valid(); err != nil {
		return Principal{}, err
	}
	if p.String() != s {
		return Principal{}, errs.New(errs.Invalid, "principal %q is not in its plain form %q", s, p)
	}
	return p, nil
}

// Valid checks that p's role, name and level are known and well formed.
func (p Principal) Valid() error {
	allowed, ok := levels[p.Role]
	if !ok {
		return errs.New(errs.Invalid, "principal %q: unknown role %q", p, p.Role).
			WithNext("name a peer with its role, as in worker:alpha or coordinator:c1")
	}
	if err := ValidName(p.Name); err != nil {
		return errs.New(errs.Invalid, "principal %q: %w", p, err)
	}
	if !slices.Contains(allowed, p.Level) {
		return errs.New(errs.Invalid, "principal %q: level %q is none of %q", p, p.Level, allowed)
	}
	return nil
}

// ValidName checks a host's or operator's name: 1 to MaxName characters of [A-Za-z0-9._@-], not starting with a dot or
// a dash.
func ValidName(name string) error {
	if len(name) == 0 || len(name) > MaxName {
		return errs.New(errs.Invalid, "a name has 1 to %d characters, not %d", MaxName, len(name))
	}
	for i, c := range []byte(name) {
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '_'
		if !letter && (i == 0 || !strings.ContainsRune(".@-", rune(c))) {
			return errs.New(errs.Invalid, "name %q: only letters, digits, _ and (not first) . @ - are allowed", name)
		}
	}
	return nil
}
