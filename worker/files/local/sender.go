package local

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"os"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/worker/files"
	"drover/worker/files/inventory"
	"drover/worker/files/mirror"
	"drover/worker/records"
)

// Sender picks a workload's local files for the passes of one move, or of its checkpoint or restore points. One goroutine
// uses it.
type Sender struct {
	c       *Controller
	subject subject
	// stores says that the passes go into a checkpoint, which has all that is offered.
	stores bool

	sorter   *sorter
	outline  Outline // without its offers
	sortedAt time.Time

	picked map[inventory.Path]Offer
	paths  inventory.Paths // of picked
	except map[inventory.Path]inventory.Paths
	// equal has the sums of the items that the target has already, and declined the others that it does not want.
	equal    map[inventory.Path]string
	declined inventory.Paths

	// seen is the generation up to which changes have been picked, and sent the one up to which they have been sent.
	seen, sent inventory.Generation
	// repicked has the items that have been picked, changed or dropped since the last pass.
	repicked inventory.Paths
	news     []Offer // which the target has not been told yet
}

func (c *Controller) newSender(r records.Record, besides []string) *Sender {
	return &Sender{
		c: c, subject: subject{spec: r.Spec, cgroup: r.Place.Cgroup, besides: besides},
		picked: map[inventory.Path]Offer{}, except: map[inventory.Path]inventory.Paths{}, equal: map[inventory.Path]string{},
	}
}

// Storer returns the Sender for the checkpoint or the restore points of r's tree, or nil if no local files go with it.
// besides are left out.
func (c *Controller) Storer(r records.Record, besides ...string) *Sender {
	if c == nil || !applies(r.Spec) {
		return nil
	}
	s := c.newSender(r, besides)
	s.stores = true
	return s
}

// answer is a target's reply to an Outline.
type answer struct {
	Wanted []inventory.Path `json:"wanted,omitempty"`
	Equal  []inventory.Path `json:"equal,omitempty"`
	Error  string           `json:"error,omitempty"`
	Next   string           `json:"next,omitempty"`
}

// maxOutline is the size of the largest Outline, as JSON.
const maxOutline = 64 << 20

// Offer gives the outline of r's local files to Controller.Receive at the other end of conn. It returns the Sender of
// those that the target wants.
func (c *Controller) Offer(ctx context.Context, r records.Record, conn io.ReadWriter) (*Sender, error) {
	s := c.newSender(r, nil)
	outline, err := s.sort(ctx)
	if err != nil {
		return nil, err
	}
	var reply answer
	if err := cmp.Or(json.NewEncoder(conn).Encode(outline), json.NewDecoder(io.LimitReader(conn, maxOutline)).Decode(&reply)); err != nil {
		return nil, err
	}
	if reply.Error != "" {
		return nil, errs.New(errs.Refused, "%s", reply.Error).WithNext("%s", reply.Next)
	}
	wanted, equal := inventory.PathsOf(reply.Wanted...), inventory.PathsOf(reply.Equal...)
	for _, o := range outline.Offers {
		switch at := string(o.Path); {
		case wanted.Has(at):
			s.pick(o)
		case equal.Has(at):
			s.equal[o.Path] = o.Sum
		case !o.IsGone:
			s.declined.Add(at)
		}
	}
	s.news = nil
	return s, c.noteSent(slices.DeleteFunc(outline.Offers, func(o Offer) bool { return s.declined.Has(string(o.Path)) }))
}

// MayGoWithout fails if r's tree needs local files. It is for a target that cannot take any.
func (c *Controller) MayGoWithout(ctx context.Context, r records.Record, target string) error {
	if c == nil || !applies(r.Spec) {
		return nil
	}
	outline, err := c.newSender(r, nil).sort(ctx)
	if needed := outline.firstNeeded(); err == nil && needed != "" {
		return errs.New(errs.Refused, "%s would stay behind, because %s or the cluster's leader runs an older release of drover", needed, target).
			WithNext("upgrade drover there: the services run on meanwhile")
	}
	return err
}

// noteSent adds the sums of some offers to their history.
func (c *Controller) noteSent(offers []Offer) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, o := range offers {
		if o.Sum != "" {
			c.state.History[o.Path] = c.state.History[o.Path].withSums(o.Sum).withStamp(o.stamp)
		}
	}
	maps.DeleteFunc(c.state.History, func(_ inventory.Path, h history) bool { return time.Since(h.Time) > historyLasts })
	return c.saveLocked()
}

// sort lists all that is offered now.
func (s *Sender) sort(ctx context.Context) (outline Outline, err error) {
	outline, s.sorter, s.seen, err = s.c.outline(ctx, s.subject)
	s.outline, s.sortedAt = outline, time.Now()
	s.outline.Offers = nil
	return outline, errs.Wrap(err, "list the local files of service %s", s.subject.spec.Name)
}

// pick adds an offer to the passes, or replaces the one of its path. The target learns its sum, so that it knows this
// version when a later move offers it again.
func (s *Sender) pick(o Offer) {
	was, isPicked := s.picked[o.Path]
	s.picked[o.Path] = o
	if !isPicked || !slices.Equal(was.Except, o.Except) {
		s.paths.Add(string(o.Path))
		s.except[o.Path] = inventory.PathsOf(o.Except...)
		s.repicked.Add(string(o.Path))
	}
	o.IsUpdate = isPicked && slices.Equal(was.Except, o.Except) && slices.Equal(was.Shipped, o.Shipped) &&
		slices.Equal(was.Removed, o.Removed) && maps.Equal(was.Patches, o.Patches)
	if !o.IsUpdate || o.Sum != was.Sum {
		s.news = append(s.news, o)
	}
}

// Sort makes a Storer's next passes go by the present claims and decisions, if it has not done that for a while.
func (s *Sender) Sort(ctx context.Context, r records.Record) error {
	const every = 5 * time.Second
	spec := r.Spec.WithSettingsOf(s.c.here.Store.Get(r.Spec.Name).Spec)
	if time.Since(s.sortedAt) < every && s.subject.spec.Equal(spec) {
		return nil
	}
	s.subject.spec = spec
	outline, err := s.sort(ctx)
	if err != nil {
		return err
	}
	stale := maps.Clone(s.picked)
	s.declined, s.paths = inventory.Paths{}, inventory.Paths{}
	for _, o := range outline.Offers {
		if o.IsUndecided {
			s.declined.Add(string(o.Path))
			continue
		}
		s.pick(o)
		s.paths.Add(string(o.Path))
		delete(stale, o.Path)
	}
	for p := range stale {
		delete(s.picked, p)
		delete(s.except, p)
		s.repicked.Add(string(p))
	}
	return nil
}

// Dir brings the choice up to date, and returns the directory for the next pass. It must then be passed.
func (s *Sender) Dir(ctx context.Context, when mirror.When) (files.Dir, error) {
	skip := s.sorter.except
	if when != mirror.Running { // a pause does not wait for what is not sent
		skip = skip.With(s.declined, s.c.unclaimedScratch(s.paths))
	}
	if err := s.c.inventory.Refresh(ctx, skip); err != nil {
		return files.Dir{}, err
	}
	now := s.c.inventory.Generation()
	if now != s.seen {
		s.pickChanges()
	}
	sent, repicked := s.sent, s.repicked
	s.seen, s.sent, s.repicked = now, now, inventory.Paths{}

	d := s.Listed()
	d.Unchanged = func(dir string) bool {
		at := absolute(dir)
		return !repicked.Meets(at) && !s.c.inventory.ChangedSince(at, sent)
	}
	if len(s.news) > 0 && !s.stores {
		news, err := json.Marshal(s.news)
		if err != nil {
			return d, err
		}
		d.About = string(news)
	}
	s.news = nil
	return d, nil
}

// unclaimedScratch returns the directories of caches and temporary files in which nothing is picked.
func (c *Controller) unclaimedScratch(picked inventory.Paths) (dirs inventory.Paths) {
	for _, dir := range []string{"/tmp", "/var/tmp", "/var/cache"} {
		if !picked.IsAbove(dir) {
			dirs.Add(dir)
		}
	}
	return dirs
}

// Listed returns the directory without a look at the files.
func (s *Sender) Listed() files.Dir {
	d := files.Dir{Number: files.Local, Host: cmp.Or(s.c.root, "/"), Picked: true, Skip: s.skips}
	if !s.subject.spec.Traits().OwnRoot {
		d.Inside = "/"
	}
	return d
}

func absolute(name string) string {
	if name == "." {
		return "/"
	}
	return "/" + name
}

func (s *Sender) skips(name string) bool {
	at := absolute(name)
	if name == "." || s.paths.IsAbove(at) {
		return false
	}
	item := inventory.Path(s.paths.Covering(at))
	return item == "" || s.except[item].Covers(at) || s.c.inventory.Omits(at)
}

// pickChanges picks the items that are new, and those that the target had and that have changed.
func (s *Sender) pickChanges() {
	offers := slices.DeleteFunc(s.sorter.offers(s.seen), func(o Offer) bool {
		_, isPicked := s.picked[o.Path]
		return s.declined.Has(string(o.Path)) || o.IsUndecided && !isPicked
	})
	for i, o := range offers {
		if !s.stores {
			s.sorter.describe(offers[i : i+1])
			offers[i].Earlier = append(offers[i].Earlier, s.equal[o.Path])
		}
		offers[i].IsUndecided = false
		s.pick(offers[i])
		delete(s.equal, o.Path)
	}
	for p, sum := range s.equal {
		if !s.c.inventory.ChangedSince(string(p), s.seen) {
			continue
		}
		if _, err := os.Lstat(s.c.root + string(p)); os.IsNotExist(err) {
			s.pick(Offer{Path: p, IsGone: true, Earlier: []string{sum}})
			delete(s.equal, p)
		}
	}
}

// Stored returns the outline of what a Storer's last pass has sent, for the manifest. isNeeded says that the workload
// cannot do without those files.
func (s *Sender) Stored() (text json.RawMessage, isNeeded bool, err error) {
	o := s.outline
	o.Time, o.Names = time.Now().UTC(), readNames(s.c.root)
	for _, p := range slices.Sorted(maps.Keys(s.picked)) {
		o.Offers = append(o.Offers, s.picked[p])
	}
	s.sorter.describe(o.Offers)
	for i := range o.Offers {
		o.Offers[i].Digests = nil
	}
	text, err = json.Marshal(o)
	return text, o.NeedsThisRelease(), err
}
