package definition

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
)

// setting is a key of the format with its value in YAML. Write prints settings, and differences compare them.
type setting struct{ key, value string }

type settings []setting

// add adds a setting, unless it has the default value.
func (s *settings) add(key, value, usual string) {
	if value != usual {
		*s = append(*s, setting{key, value})
	}
}

func (s *settings) text(key, value string)  { s.add(key, scalar(value), scalar("")) }
func (s *settings) count(key string, n int) { s.add(key, strconv.Itoa(n), "0") }
func (s *settings) list(key string, items []string) {
	s.add(key, flowList(items), flowList(nil))
}

func (s *settings) flag(key string, is, usual bool) {
	s.add(key, strconv.FormatBool(is), strconv.FormatBool(usual))
}

// flow returns the settings as a mapping on one line.
func (s settings) flow() string {
	parts := make([]string, len(s))
	for i, one := range s {
		parts[i] = one.key + ": " + one.value
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

var plainScalar = regexp.MustCompile(`^(--?)?[\w/][\w./@=+-]*(:[\w/][\w./@=+-]*)*$`)

// scalar returns text as YAML, in quotes if it needs them. YAML has all of Go's escapes.
func scalar(text string) string {
	if plainScalar.MatchString(text) && !slices.Contains([]string{"null", "true", "false", "yes", "no", "on", "off"}, strings.ToLower(text)) {
		return text
	}
	return strconv.Quote(text)
}

func flowList(items []string) string {
	words := make([]string, len(items))
	for i, item := range items {
		words[i] = scalar(item)
	}
	return "[" + strings.Join(words, ", ") + "]"
}

// span formats a duration without the zeros at its end: 1m for 1m0s.
func span(d time.Duration) string {
	text := d.String()
	for _, zeros := range []string{"m0s", "h0m"} {
		if rest, ok := strings.CutSuffix(text, zeros); ok {
			text = rest + zeros[:1]
		}
	}
	return text
}

// specSettings returns a spec's settings, without its name, volumes and environment.
func specSettings(spec workload.Spec) (s settings) {
	usual := defaults(!spec.Traits().Sandboxed, spec.Rootfs)
	s.text("unit", spec.Find.Unit)
	s.text("container", spec.Find.Container)
	s.text("cgroup", spec.Find.Cgroup)
	s.count("pid", spec.Find.Pid)
	s.list("command", spec.Command)
	s.text("rootfs", spec.Rootfs)
	s.text("user", spec.Unresolved().User)
	s.text("dir", spec.Dir)
	s.text("restart", string(spec.Restart))
	var limits settings
	limits.add("memory", configs.Size(spec.Limits.Memory).String(), "0")
	limits.add("cpu", strconv.FormatFloat(spec.Limits.CPU, 'f', -1, 64), "0")
	limits.count("pids", spec.Limits.Pids)
	limits.count("cpu_weight", spec.Limits.CPUWeight)
	s.add("limits", limits.flow(), "{}")
	s.text("address", spec.Address)
	s.text("network", spec.Network)
	s.list("publish", spec.Published())
	s.text("gateway", spec.Gateway)
	s.text("link", spec.Link)
	s.add("tmp", scalar(string(spec.Tmp)), scalar(string(usual.Tmp)))
	s.add("run", scalar(string(spec.Run)), scalar(string(usual.Run)))
	s.flag("init", spec.Init, usual.Init)
	s.flag("io_uring", !spec.NoIOUring, !usual.NoIOUring)
	s.list("jobs", spec.Jobs)
	s.list("accept", spec.Accepted)
	s.flag("find_volumes", spec.FindVolumes, usual.FindVolumes)
	s.flag("reset_connections", spec.ResetConnections, usual.ResetConnections)
	s.text("fallback", string(spec.Fallback))
	return s
}

// volumeTexts returns the volumes that the user has named.
func volumeTexts(spec workload.Spec) (all []string) {
	for _, v := range spec.Named() {
		all = append(all, VolumeText(v, spec.Traits().Sandboxed))
	}
	return all
}

func labelSettings(set labels.Set) (s settings) {
	for key, value := range set {
		s = append(s, setting{scalar(key), scalar(value)})
	}
	slices.SortFunc(s, func(a, b setting) int { return strings.Compare(a.key, b.key) })
	return s
}

func groupSettings(g api.GroupRules) (s settings) {
	s.text("apart", g.Apart)
	s.count("moving", g.Moving)
	return s
}

// protectionSettings returns a protection's settings, or none for nil.
func protectionSettings(p *api.Protection) (s settings) {
	if p == nil {
		return nil
	}
	s.text("every", span(p.Every))
	if len(p.Keep) > 0 {
		s.list("keep", strings.Split(p.Keep.String(), ","))
	}
	s.list("to", p.To)
	s.add("copies", strconv.Itoa(p.Copies), "1")
	s.list("with", slices.Sorted(slices.Values(p.With)))
	s.flag("hold_output", p.HoldOutput, false)
	s.flag("auto", p.Lease > 0, false)
	s.add("lease", span(p.Lease), span(0))
	s.flag("or_files_only", p.OrFilesOnly, false)
	if o := p.Offsite; o != nil {
		s.text("offsite", o.Target)
		s.text("offsite_every", span(o.Every))
		s.add("offsite_keep", flowList(strings.FieldsFunc(o.Keep.String(), func(r rune) bool { return r == ',' })), "") // [] is not the default
	}
	var probes []string
	for _, probe := range p.Probes {
		var one settings
		one.text("tcp", probe.TCP)
		one.text("http", probe.HTTP)
		one.list("command", probe.Command)
		probes = append(probes, one.flow())
	}
	s.add("probes", "["+strings.Join(probes, ", ")+"]", "[]")
	s.add("within", span(p.Within), span(0))
	return s
}
