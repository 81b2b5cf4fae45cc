package attached

import (
	"context"
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/host"
	"drover/worker/host/accounts"
	"drover/worker/records"
)

const usersCheck = "users"

// Accounts returns this host's accounts.
func (c *Controller) Accounts() *accounts.Store { return c.accounts }

// WatchAccounts notes changes of this host's accounts. It is a check of host.DriftBoard.
func (c *Controller) WatchAccounts(ctx context.Context) []reason.Reason {
	if err := c.accounts.Watch(ctx); err != nil {
		return []reason.Reason{host.Unrepaired("the history of the accounts", err)}
	}
	c.accounts.ForgetLeft(func(name string) bool { return c.here.Store.Get(name).State == records.Gone })
	return nil
}

// settled returns the workloads of this host, without those that are just arriving, and the remains of those that have left.
func (c *Controller) settled() (names []string) {
	for _, r := range c.here.Store.All() {
		hasLeft := r.State == workload.Fenced || r.Stopping == records.Relinquished
		isArriving := r.State == workload.Starting
		if r.Listed() && !hasLeft && !isArriving {
			names = append(names, r.Spec.Name)
		}
	}
	return names
}

// OwnServices names services that this host has of its own, as seen from the host of a table: workloads that have not come
// from there, or else unmanaged services. A host without any is that host's replacement. arriving is left out.
func (c *Controller) OwnServices(ctx context.Context, from accounts.Table, arriving string) ([]string, error) {
	here := slices.DeleteFunc(c.settled(), func(name string) bool { return name == arriving })
	if own := c.accounts.Others(from, here); len(own) > 0 {
		return own, nil
	}
	if c.HasHadOthers != nil && c.HasHadOthers(from.HostName) && !c.accounts.IsOrigin(from) { // they may return after a maintenance
		return []string{"had other services"}, nil
	}
	services, err := c.Unmanaged(ctx)
	var own []string
	for _, s := range services {
		if !api.MatchesService(api.BuiltinServices(), s) {
			own = append(own, s.Name)
		}
	}
	return own, errs.Wrap(err, "list the services of this host")
}

// addAccounts adds this host's accounts to the bundle of r's workload.
func (c *Controller) addAccounts(ctx context.Context, b *Bundle, r records.Record) (err error) {
	if r.Spec.Traits().Transient {
		return nil
	}
	b.accountsRead = c.accounts.Stamp()
	if b.Accounts, err = c.accounts.Export(ctx, r.Spec.Name); err != nil {
		return err
	}
	uids := map[int]bool{}
	if b.Accounts.OnlyUsed = r.Spec.Traits().OwnRoot; !b.Accounts.OnlyUsed {
		const enough = 32 // the other processes are copies of those, as a rule
		pids := r.Pids()
		for _, pid := range pids[:min(len(pids), enough)] {
			uids[proc.StatusHead(pid).Int("Uid")] = true
		}
	}
	jobUsers := map[string]bool{}
	for _, j := range b.Jobs {
		jobUsers[j.User] = true
	}
	for _, u := range b.Accounts.Users {
		if uids[u.ID] || jobUsers[u.Name] {
			b.Accounts.Used = append(b.Accounts.Used, u.Name)
		}
	}
	return nil
}

// needsAccounts reports whether the accounts are reason enough to send a bundle.
func (b Bundle) needsAccounts() bool {
	return b.Accounts.HasPeople() || len(b.Accounts.Used) > 0 || b.Unit != "" && !b.Accounts.IsZero()
}

// accountsHaveChanged reports whether a bundle of this host is out of date.
func (c *Controller) accountsHaveChanged(b Bundle) bool {
	return !b.Accounts.IsZero() && c.accounts.Stamp() != b.accountsRead
}

// refreshAccounts brings a sent bundle's accounts up to date. It runs in the pause.
func (sb *SentBundle) refreshAccounts() (changed bool, _ error) {
	if !sb.c.accountsHaveChanged(sb.bundle) {
		return false, nil
	}
	now, err := sb.c.accounts.Export(context.Background(), sb.spec.Name)
	now.Used, now.OnlyUsed = sb.bundle.Accounts.Used, sb.bundle.Accounts.OnlyUsed
	sb.bundle.Accounts = now
	return err == nil, err
}

// accountsArrival is the part of an arrival that concerns accounts. The accounts.Store knows how to undo it.
type accountsArrival struct {
	// Beside names services that this host has of its own. It is decided once, so that the pause has less to do.
	Beside []string `json:"beside,omitempty"`

	notes []string
}

// expectAccounts prepares an arrival for tryAccounts.
func (c *Controller) expectAccounts(ctx context.Context, name string, a *arrival, b Bundle) error {
	if b.Accounts.IsZero() || a.Accounts != nil {
		return nil
	}
	own, err := c.OwnServices(ctx, b.Accounts, name)
	if err == nil {
		a.Accounts = &accountsArrival{Beside: own}
	}
	return err
}

// tryAccounts merges a bundle's accounts. The arrival is stored by now, so that the next worker concludes this too.
func (c *Controller) tryAccounts(ctx context.Context, name string, a *arrival, b Bundle) error {
	if b.Accounts.IsZero() {
		return nil
	}
	result, err := c.accounts.Try(ctx, name, accounts.Offer{Table: b.Accounts, IsShared: len(a.Accounts.Beside) > 0})
	if err != nil {
		return errs.Wrap(err, "merge the accounts of service %s", name)
	}
	if a.Accounts.notes = describeMerge(result, a.Accounts.Beside); len(a.Accounts.notes) > 0 {
		c.log.Info("accounts have come with a workload", "workload", name, "changes", a.Accounts.notes)
	}
	return nil
}

// concludeAccounts keeps or undoes what tryAccounts has done for s's arrival.
func (c *Controller) concludeAccounts(ctx context.Context, s *state, stays bool) error {
	switch {
	case s.Arrival.Accounts == nil:
		return nil
	case stays:
		return c.accounts.Keep(ctx, s.name)
	}
	return c.accounts.Undo(ctx, s.name)
}

// describeMerge says what a merge does. beside are the services that this host has of its own.
func describeMerge(r accounts.Result, beside []string) (notes []string) {
	add := func(what string, names []string) {
		if len(names) > 0 {
			notes = append(notes, what+": "+some(names))
		}
	}
	var added []string
	for _, u := range r.AddedUsers {
		added = append(added, u.Name)
	}
	add("these users come along", added)
	add("these users get a newer password or newer settings", r.Changed)
	add("these users were deleted, and go here too", r.Removed)
	add("these users get other subordinate IDs, because theirs are another's here", r.OtherRanges)
	if len(beside) > 0 {
		add("these users get no login, because this host has "+beside[0], r.Guests)
	}
	return notes
}

// CheckAccounts says what becomes of the accounts in an inventory on this host, and returns all that the host would have
// then. It returns none if no accounts come along.
func (c *Controller) CheckAccounts(
	ctx context.Context, host string, inv workerapi.Inventory,
) (_ []workerapi.Finding, users, groups []accounts.Number, err error) {
	if len(inv.Attached) == 0 {
		return nil, nil, nil, nil
	}
	b, err := parseBundle(inv.Attached)
	if err != nil || b.Accounts.IsZero() {
		return nil, nil, nil, err
	}
	beside, err := c.OwnServices(ctx, b.Accounts, inv.Workload)
	if err != nil {
		return nil, nil, nil, err
	}
	all, err := c.accounts.Preview(ctx, accounts.Offer{Table: b.Accounts, IsShared: len(beside) > 0})
	if err != nil {
		return nil, nil, nil, err
	}
	f, result := findings{host: host}, all[0]
	result.Changed = nil // an outline has neither passwords nor settings
	for _, note := range describeMerge(result, beside) {
		f.add(usersCheck, "", "%s", note)
	}
	owners := slices.Collect(maps.Values(inv.Access.Owners.Users))
	own := slices.DeleteFunc(result.Own, func(name string) bool {
		return !slices.Contains(owners, name) || slices.Contains(b.Accounts.Used, name)
	})
	if len(own) > 0 {
		f.add(usersCheck, "if they log in to the service, give them the same passwords on both hosts",
			"this host has its own users %s, who get their namesakes' files, and keep their own passwords", some(own))
	}
	if inv.Options.Seated && !inv.Cold { // systemd makes its sandbox as its user, before the accounts come
		result.Users = withoutComing(result.Users, result.AddedUsers, inv.Accounts.Users)
		result.Groups = withoutComing(result.Groups, result.AddedGroups, inv.Accounts.Groups)
	}
	return f.list, result.Users, result.Groups, nil
}

// withoutComing returns all accounts except those that are yet to be added and that a tree's processes use.
func withoutComing(all, added []accounts.Number, used map[int]string) []accounts.Number {
	return slices.DeleteFunc(all, func(n accounts.Number) bool { return used[n.ID] == n.Name && slices.Contains(added, n) })
}

// SavedAccounts returns the accounts of a saved bundle, or none if that cannot be read.
func SavedAccounts(saved []byte) (t accounts.Table) {
	if b, err := parseBundle(saved); err == nil {
		t = b.Accounts
	}
	return t
}
