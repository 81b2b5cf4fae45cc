package web

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/maintenances"
	"drover/internal/crypto/pki"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// event is a row of the activity, which reads "Who Text On After".
type event struct {
	ID    string
	Time  time.Time
	Who   string // "" if it has just happened
	Text  string
	On    string
	Link  string // of On
	After string
	Tone  string // of After
}

func (e event) String() string {
	return strings.Join(strings.Fields(e.Who+" "+e.Text+" "+e.On+" "+e.After), " ")
}

// withAudit asks for all of the audit trail that the record keeps. The filter is for the rows' words, which are made here.
func withAudit(p *page) { p.Query = api.OverviewQuery{Audit: true, Ends: true, Sets: true, Rows: 1000} }

func readActivity(ctx context.Context, _ api.Calls, p *page) (any, error) {
	operations, err := p.operating.Operations(ctx)
	all := slices.DeleteFunc(events(p.Overview, operations), func(e event) bool { return !p.matches(e.String()) })
	rows := window(p, all)
	p.Every = 1 + (len(p.Hosts)+len(p.Workloads)+len(p.Moves))/1000 // the other lists come as long
	return list[event]{len(all), rows}, err
}

// events returns what people did and what came of it, how trees ended, and what befell hosts, the newest first.
func events(o api.Overview, operations []api.Operation) []event {
	all := slices.Concat(operationEvents(operations), moveEvents(o.Moves), auditEvents(o.Audit, operations), hostEvents(o))
	slices.SortStableFunc(all, func(a, b event) int { return b.Time.Compare(a.Time) })
	return all
}

// actor names a person, and says "drover" for anybody else.
func actor(by string) string {
	if strings.HasPrefix(by, pki.RoleOperator+":") {
		return who(by)
	}
	return "drover"
}

// pastTense returns that of a verb of an operation.
func pastTense(v api.Verb) string {
	if v == api.VerbStop {
		return "stopped"
	}
	return strings.TrimSuffix(string(v), "e") + "ed"
}

func operationEvents(operations []api.Operation) (all []event) {
	for _, o := range operations {
		e := event{ID: o.ID, Time: o.Ended, Who: actor(o.By), Text: "began to " + string(o.Verb), On: subjectText(o.On), Link: operationPage(o.ID)}
		switch o.State {
		case api.OperationRunning:
			e.Time, e.After, e.Tone = o.Began, "(under way)", "busy"
		case api.OperationDone:
			e.Text = pastTense(o.Verb)
		case api.OperationCancelled:
			e.After, e.Tone = "(cancelled by "+actor(o.CancelledBy)+")", "warn"
		case api.OperationFailed:
			e.Text = "tried to " + string(o.Verb)
			e.After, e.Tone = "(failed: "+cmp.Or(o.Failure, &api.Failure{}).Error+")", "bad"
		}
		all = append(all, e)
	}
	return all
}

// moveEvents leaves out the moves of plans, which have pages of their own.
func moveEvents(moves []api.MoveRow) (all []event) {
	for _, m := range moves {
		if m.Plan != "" {
			continue
		}
		e := event{ID: string(m.ID), Time: m.Ended, Who: actor(m.By), On: m.Workload, Link: "migration/" + string(m.ID)}
		if m.Members != nil && m.Set != "" {
			e.On = "set " + m.Set
		}
		e.After = "from " + m.Source + " to " + m.Target
		switch m.Phase {
		case migration.Done:
			e.Text = "moved"
		case migration.RolledBack:
			e.Text, e.After, e.Tone = "tried to move", e.After+" (rolled back)", "bad"
		default:
			e.Time, e.Text, e.After = m.Began, "began to move", e.After+" (under way)"
		}
		all = append(all, e)
	}
	return all
}

// hostEvents returns each host's last boot, and the silences that are known.
func hostEvents(o api.Overview) (all []event) {
	add := func(host string, at time.Time, what, tone string) {
		id := fmt.Sprint(host, "-", what[:4], "-", at.Unix())
		all = append(all, event{ID: id, Time: at, Text: "host", On: host, Link: "host/" + host, After: what, Tone: tone})
	}
	for _, h := range o.Hosts {
		if !h.Booted.IsZero() {
			add(h.Name, h.Booted, "booted", "")
		}
		if h.State == "silent" && !h.LastSeen.IsZero() {
			add(h.Name, h.LastSeen, "fell silent", "bad")
		}
	}
	for _, s := range o.Silences {
		add(s.Host, s.From, "fell silent", "bad")
		add(s.Host, s.Until, "answered again, after "+between(s.From, s.Until), "")
	}
	return all
}

// auditEvents words the audit trail, without what an operation or a move says better.
func auditEvents(audit []api.AuditEntry, operations []api.Operation) (all []event) {
	hasStarted := map[string]bool{} // by workload: a later entry confirms that its tree runs
	hasEnded := map[string]bool{}   // by drill, which is recorded at its start and at its end
	for _, entry := range audit {
		e, isShown := auditEvent(entry), true
		switch entry.What {
		case "workload-started":
			hasStarted[entry.On], isShown = true, false
		case "workload-add", "workload-raise", "workload-recover":
			if hasStarted[entry.On] {
				e.Text = confirmed(e.Text)
			}
			delete(hasStarted, entry.On)
		case "workload-return":
			delete(hasStarted, entry.On)
		case "drill-put":
			isShown = !hasEnded[entry.On]
			hasEnded[entry.On] = true
		case "admit":
			isShown = false
		case "plan-state":
			isShown = e.Who != "" || maintenances.OwnerOf(entry.On) == ""
		}
		isStep := slices.ContainsFunc(operations, func(o api.Operation) bool { return isStepOf(o, entry) })
		if isShown && (!isStep || e.Tone != "") {
			all = append(all, e)
		}
	}
	return all
}

// confirmed rewords a beginning, such as "began to start or restore", as done.
func confirmed(beginning string) string {
	verbs := strings.Split(strings.TrimPrefix(beginning, "began to "), " or ")
	for i, verb := range verbs {
		verbs[i] = pastTense(api.Verb(verb))
	}
	return strings.Join(verbs, " or ")
}

// isStepOf reports whether an operation has made an entry about the very thing that it acts on.
func isStepOf(o api.Operation, e api.AuditEntry) bool {
	if e.By != o.By || e.Time.Before(o.Began) || o.HasEnded() && e.Time.After(o.Ended) {
		return false
	}
	switch {
	case isFreshStart(e): // the operation's line does not say that
		return false
	case e.What == "drill-put":
		return o.Verb == api.VerbDrill
	case o.Verb == api.VerbRecover && o.On.Kind == api.KindHost:
		return e.What == "workload-recover" || e.What == "workload-return"
	}
	isAboutIt := o.On == e.About || o.On == api.Subject{Kind: api.KindWorkload, Name: e.On}
	return isAboutIt && deeds[e.What].kind == api.KindWorkload && e.What != "workload-update"
}

// isFreshStart reports whether an entry is of a recovery that leaves the point's processes out.
func isFreshStart(e api.AuditEntry) bool {
	return e.What == "workload-recover" && e.Effect == api.EffectStarted
}

func auditEvent(entry api.AuditEntry) event {
	d := deeds[entry.What]
	text := cmp.Or(deeds[entry.What+" "+string(entry.Effect)].text, d.text, strings.ReplaceAll(entry.What, "-", " "))
	on := api.Subject{Kind: d.kind, Name: entry.On}
	if entry.About.Kind == api.KindMaintenance {
		on = entry.About
	}
	e := event{ID: fmt.Sprint(entry.Index), Time: entry.Time, Who: actor(entry.By), Text: text, On: on.Name, Link: pageOf(on)}
	isUnasked := e.Who == "drover"
	switch {
	case entry.End != nil && (entry.End.Cause != workload.StoppedBy || isUnasked):
		e.Who, e.Text, e.After = "", "", entry.End.String()
		if entry.What == "workload-restarted" {
			e.After += ", and runs again"
		}
		if entry.End.Failed() || entry.End.Cause == workload.HostDown {
			e.Tone = "bad"
		}
	case entry.What == "workload-restarted" && isUnasked:
		e.Who, e.Text, e.After = "", "", "runs again"
	case isFreshStart(entry):
		e.After, e.Tone = "by a fresh start on its files, without its memory", "bad"
	case entry.Effect == api.EffectDone:
		e.Who, e.Text, e.After = "", string(on.Kind), "is done"
	case entry.Effect == api.EffectFailed:
		e.Who, e.Text, e.After, e.Tone = "", string(on.Kind), "has failed", "bad"
	case entry.Effect == api.EffectRepeated:
		e.After = "to run its command again"
	case entry.Effect == api.EffectSkipped:
		e.After = "without the hosts that had failed"
	case entry.What == "maintenance-put" && entry.About.Name != "":
		e.After = strings.TrimPrefix(entry.On, entry.About.Name+" ") // its hosts
	}
	return e
}

// deed puts an audit entry into words. kind is set if the entry's subject has a page.
type deed struct {
	text string
	kind api.Kind
}

// deeds is by an entry's type, or by its type and effect.
var deeds = map[string]deed{
	"step":                       {"aborted move", api.KindMigration}, // the only step that a person proposes
	"bandwidth":                  {"limited move", api.KindMigration},
	"resolve":                    {"resolved move", api.KindMigration},
	"host-decide":                {"decided about the local state of", api.KindHost},
	"host-cordon":                {"changed the cordon of", api.KindHost},
	"host-cordon on":             {text: "cordoned"},
	"host-cordon off":            {text: "uncordoned"},
	"host-bandwidth":             {"limited host", api.KindHost},
	"host-shutdown":              {"shut down", api.KindHost},
	"host-shutdown off":          {text: "ended the shutdown of"},
	"host-remove":                {text: "removed host"},
	"member-remove":              {text: "removed coordinator"},
	"workload-add":               {"began to start or adopt", api.KindWorkload},
	"workload-add adopted":       {text: "began to adopt"},
	"workload-add started":       {text: "began to start"},
	"workload-raise":             {"began to start or restore", api.KindWorkload},
	"workload-recover":           {"began to recover", api.KindWorkload},
	"workload-return":            {"could not start or restore", api.KindWorkload},
	"workload-restarted":         {"restarted", api.KindWorkload},
	"workload-update":            {"changed", api.KindWorkload},
	"workload-exec":              {text: "ran"},
	"workload-copy":              {text: "copied"},
	"workload-exited":            {"stopped", api.KindWorkload},
	"workload-protect":           {"changed the protection of", api.KindWorkload},
	"workload-protect on":        {text: "set the protection of"},
	"workload-protect off":       {text: "ended the protection of"},
	"workload-take-over":         {text: "took over"},
	"workload-remove":            {text: "removed service"},
	"plan-put":                   {"made plan", api.KindPlan},
	"plan-state":                 {"steered plan", api.KindPlan},
	"plan-state paused":          {text: "paused plan"},
	"plan-state resumed":         {text: "resumed plan"},
	"plan-state cancelled":       {text: "cancelled plan"},
	"plan-limit":                 {text: "limited the fleet's moves to"},
	"maintenance-put":            {text: "began maintenance"},
	"maintenance-step":           {text: "steered maintenance"},
	"maintenance-step paused":    {text: "paused maintenance"},
	"maintenance-step resumed":   {text: "resumed maintenance"},
	"maintenance-step repeated":  {text: "resumed maintenance"},
	"maintenance-step skipped":   {text: "resumed maintenance"},
	"maintenance-step cancelled": {text: "cancelled maintenance"},
	"drill-put":                  {text: "ran drill"},
	"network-add":                {text: "added network"},
	"network-remove":             {text: "removed network"},
	"tunnel-encrypt":             {text: "switched the encryption of the networks"},
	"tunnel-keys-rotate":         {text: "rotated the keys of the networks"},
	"unmanaged-set":              {text: "changed which unmanaged services may go down"},
	"points-discard":             {text: "discarded the restore points of"},
	"points-keys-rotate":         {text: "rotated the keys of restore points"},
	"recovery-key":               {text: "set the recovery key"},
	"backups-set":                {text: "changed the schedule of backups"},
	"key-add":                    {text: "added a key to the"},
	"key-switch":                 {text: "switched the key of the"},
	"key-retire":                 {text: "retired a key of the"},
	"rebuild":                    {text: "rebuilt the cluster from"},
	"group-set":                  {text: "changed group"},
	"mute-end":                   {text: "unmuted"},
	"mute-set":                   {text: "muted"},
	"label":                      {text: "labelled"},
	"token-new":                  {text: "made a token for a"},
	"operator-set":               {text: "changed the access of"},
	"operator-set off":           {text: "ended the access of"},
}
