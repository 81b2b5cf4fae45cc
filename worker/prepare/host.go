package prepare

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	workerapi "drover/worker/api"
	"drover/worker/host/accounts"
	"drover/worker/host/packages"
)

// HostNeeds implements workerapi.Calls.
func (t *Target) HostNeeds(ctx context.Context) (n workerapi.HostNeeds, err error) {
	n = workerapi.HostNeeds{Host: t.Host, Release: releaseOf("")}
	if n.Sum, err = t.sum(ctx); err != nil { // first, so that a change meanwhile is followed too
		return n, err
	}
	d := packages.ReadDatabase("")
	n.Packages, n.AptFiles = packages.List(d), readAptFiles("")
	here, err := t.Workloads(ctx)
	if err != nil {
		return n, err
	}
	var jobs []string
	for _, w := range here {
		jobs = append(jobs, w.Jobs...)
	}
	if n.Timers, err = enabledTimers(ctx, d, jobs); err != nil {
		return n, err
	}
	table, err := t.Accounts.Export(ctx, "")
	if err == nil {
		n.Accounts, err = json.Marshal(table)
	}
	return n, err
}

// releaseOf returns the code name of a host's distribution, such as "trixie".
func releaseOf(root string) string {
	text, _ := os.ReadFile(root + "/etc/os-release") // a host without it has no name
	for line := range strings.Lines(string(text)) {
		if name, is := strings.CutPrefix(line, "VERSION_CODENAME="); is {
			return strings.Trim(name, "\"'\n")
		}
	}
	return ""
}

// sumCache has the last result of Target.sum, which the leader asks for every few seconds.
type sumCache struct {
	mu       sync.Mutex
	packages packages.DatabaseStamp
	accounts accounts.Stamp
	value    string
}

// sum returns a value that changes with this host's chosen packages, and with the names and numbers of its accounts.
func (t *Target) sum(ctx context.Context) (string, error) {
	c := &t.lastSum
	c.mu.Lock()
	defer c.mu.Unlock()
	packagesNow, accountsNow := packages.StampOf(""), t.Accounts.Stamp()
	if c.value != "" && packagesNow == c.packages && accountsNow == c.accounts {
		return c.value, nil
	}
	users, groups, err := t.Accounts.Numbers(ctx)
	if err != nil {
		return "", err
	}
	list := slices.DeleteFunc(packages.List(packages.ReadDatabase("")), func(p workerapi.HostPackage) bool { return packages.IsIdentity(p.Name) })
	sum := sha256.Sum256(fmt.Append(nil, list, users, groups))
	c.packages, c.accounts, c.value = packagesNow, accountsNow, hex.EncodeToString(sum[:12])
	return c.value, nil
}

// Prepared implements workerapi.Calls.
func (t *Target) Prepared(ctx context.Context) (workerapi.Prepared, error) {
	h := readHistory(t.Dir)
	sum, err := t.sum(ctx)
	return workerapi.Prepared{Sum: sum, Workloads: h.Workloads, Hosts: h.Hosts}, err
}
