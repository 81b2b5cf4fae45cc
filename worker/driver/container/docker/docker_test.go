package docker

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	if filepath.Ext(path) == ".gz" {
		var b bytes.Buffer
		packer := gzip.NewWriter(&b)
		fmt.Fprint(packer, text)
		packer.Close()
		text = b.String()
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// entries returns a json-file log with a line for each letter. Capitals go to standard error.
func entries(letters string) (log string) {
	for _, letter := range letters {
		log += fmt.Sprintf(`{"log":"%c\n","stream":"%s","time":"2026-01-01T00:00:00Z"}`+"\n", letter, map[bool]string{true: "stdout", false: "stderr"}[letter >= 'a'])
	}
	return log
}

func TestEachLineOfALogIsCopiedOrReplayedOnce(t *testing.T) {
	type files map[string]string // by what follows the log's name
	for name, c := range map[string]struct {
		early, late   files
		copied, again string
	}{
		"no log":           {files{}, files{}, "", ""},
		"empty at first":   {files{"": ""}, files{"": entries("aB")}, "", "a\nB\n"},
		"grown":            {files{"": entries("ab")}, files{"": entries("abCd")}, entries("ab"), "d\nC\n"},
		"half a line":      {files{"": entries("a") + `{"log":"b`}, files{"": entries("ab")}, entries("a"), "b\n"},
		"rotated":          {files{".1": entries("a"), "": entries("b")}, files{".2": entries("a"), ".1": entries("bc"), "": entries("d")}, entries("b"), "c\nd\n"},
		"just rotated":     {files{".1": entries("a"), "": ""}, files{".1": entries("a"), "": entries("b")}, "", "b\n"},
		"compressed":       {files{"": entries("a")}, files{".10.gz": entries("ab"), ".2.gz": entries("c"), "": entries("d")}, entries("a"), "b\nc\nd\n"},
		"being compressed": {files{"": entries("a")}, files{".1": entries("ab"), ".1.gz": entries("a"), "": entries("c")}, entries("a"), "b\nc\n"},
		"rotated away":     {files{"": entries("a")}, files{"": entries("yz")}, entries("a"), "y\nz\n"},
		"damaged":          {files{"": entries("a")}, files{"": entries("a") + "\x00\x00\n" + entries("b")}, entries("a"), "b\n"},
	} {
		t.Run(name, func(t *testing.T) {
			staged, log := t.TempDir(), filepath.Join(t.TempDir(), "new"+logSuffix)
			stage := func(all files) {
				for _, old := range logFiles(staged) {
					os.Remove(old)
				}
				for rest, text := range all {
					write(t, filepath.Join(staged, "old"+logSuffix+rest), text)
				}
			}
			stage(c.early)
			l, err := beginLog(staged, log)
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := os.ReadFile(log); string(got) != c.copied || len(logFiles(filepath.Dir(log))) != len(c.early) {
				t.Errorf("the container has %v, with %q", logFiles(filepath.Dir(log)), got)
			}
			stage(c.late)
			var stdout, stderr strings.Builder
			if err := l.replay(&stdout, &stderr); err != nil || stdout.String()+stderr.String() != c.again {
				t.Errorf("it gets %q and %q: %v", stdout.String(), stderr.String(), err)
			}
		})
	}
}

func TestABarKeepsTheFileThatTheContainerHasMounted(t *testing.T) {
	c := manager.Container{Manager: workload.Docker, Home: t.TempDir()}
	file := c.BlockPath()
	write(t, file, "db")
	mounted, _ := os.Stat(file)
	for _, blocked := range []bool{true, true, false, false} {
		change := dockerManager{}.unblock
		if blocked {
			change = dockerManager{}.BlockStarts
		}
		if err := change(c); err != nil {
			t.Fatal(err)
		}
		if now, _ := os.Stat(c.MountSource(file)); manager.IsDir(file) != blocked || !os.SameFile(mounted, now) {
			t.Fatalf("barred: %t, wanted %t; or the mounted file is lost", manager.IsDir(file), blocked)
		}
	}
	if left, _ := os.ReadDir(c.Home); len(left) != 1 {
		t.Errorf("this is left: %v", left)
	}
}

const inspected = `{"Id": "old", "Mounts": [
		{"Type": "volume", "Name": "data", "Destination": "/data", "RW": true},
		{"Type": "volume", "Name": "1a", "Destination": "/of-image", "RW": true},
		{"Type": "volume", "Name": "2b", "Destination": "/unnamed", "RW": true}],
	"Config": {"Image": "redis", "Future": 1, "MacAddress": "02:00:00:00:00:01"},
	"HostConfig": {"Binds": ["data:/data"], "Mounts": [{"Type": "volume", "Target": "/unnamed/"}], "NetworkMode": "default", "Memory": 9007199254740993,
		"RestartPolicy": {"Name": "always"}, "PortBindings": {"80/tcp": [{"HostPort": "8080"}], "7/udp": [{"HostPort": ""}]}},
	"NetworkSettings": {"Networks": {"bridge": {"IPAddress": "172.17.0.2", "GlobalIPv6Address": ""}},
		"Ports": {"80/tcp": [{"HostIp": "0.0.0.0", "HostPort": "8080"}], "7/udp": [{"HostIp": "0.0.0.0", "HostPort": "32768"}], "9/tcp": null}}}`

func TestAnOrderKeepsAllOptionsAndWhatDockerHasChosen(t *testing.T) {
	r, err := parseRecords(manager.Records{Files: map[string][]byte{dockerFile: []byte(`{"networks": [{"Name": "bridge"}], "container": ` + inspected + `}`)}})
	if err != nil {
		t.Fatal(err)
	}
	got, _ := json.Marshal(r.order(manager.Container{Planned: "p", Store: "/store"}, "sha256:1", map[string]object{"bridge": {}}))
	for _, want := range []string{
		`"Future":1`, `"Image":"sha256:1"`, `"Memory":9007199254740993`, `"NetworkMode":"bridge"`, `"RestartPolicy":{"Name":"no"`,
		`{"drover.origin":"old","drover.planned":"p","drover.seat":"/store/drover-p"}`,
		`"PortBindings":{"7/udp":[{"HostIp":"0.0.0.0","HostPort":"32768"}],"80/tcp":[{"HostIp":"","HostPort":"8080"}]}`,
		`"Mounts":[{"Source":"2b","Target":"/unnamed/","Type":"volume"},{"ReadOnly":false,"Source":"1a","Target":"/of-image","Type":"volume"}]`,
	} {
		if !strings.Contains(string(got), want) {
			t.Errorf("%s is missing from %s", want, got)
		}
	}
	if port := r.innerPort(8080); port != "80" {
		t.Errorf("8080 leads to %q", port)
	}
}

func TestWhatKeepsAContainerFromItsAddress(t *testing.T) {
	const compose = `"Labels": {"com.docker.compose.project": "shop"}`
	network := func(name, subnet, more string) string {
		return fmt.Sprintf(`[{"Name": %q, "IPAM": {"Config": [{"Subnet": %q}]}, %s}]`, name, subnet, more)
	}
	user := func(address string) string {
		return fmt.Sprintf(`[{"Names": ["/other"], "NetworkSettings": {"Networks": {"shop": {"IPAddress": %q, "IPPrefixLen": 16}}}}]`, address)
	}
	for _, c := range []struct{ networks, containers, own, gateway, want string }{
		{"[]", "[]", "10.0.0.1/24", "172.18.0.1", ""},
		{"[]", "[]", "172.18.7.1/24", "172.18.0.1", "this host has the address"},
		{network("shop", "172.18.0.0/16", compose), user("172.18.0.3"), "172.18.0.1/16", "172.18.0.1", ""},
		{network("shop", "172.18.0.0/16", compose), user("172.18.0.2"), "172.18.0.1/16", "172.18.0.1", "container other has the address"},
		{network("shop", "172.18.0.0/16", `"Labels": {}`), "[]", "172.18.0.1/16", "172.18.0.9", "another subnet or gateway"},
		{network("shop", "172.19.0.0/16", compose), "[]", "172.19.0.1/16", "172.18.0.1", ""}, // it is made anew
		{network("shop", "172.19.0.0/16", compose), user(""), "172.19.0.1/16", "172.18.0.1", "another subnet"},
		{network("blog", "172.18.0.0/24", compose), "[]", "172.18.0.1/24", "172.18.0.1", "which network blog has"},
	} {
		h := dockerHost{own: []netip.Prefix{netip.MustParsePrefix(c.own)}}
		if json.Unmarshal([]byte(c.networks), &h.networks) != nil || json.Unmarshal([]byte(c.containers), &h.containers) != nil {
			t.Fatalf("%+v does not parse", c)
		}
		got := h.obstacle("shop", []netip.Prefix{netip.MustParsePrefix("172.18.0.2/16")}, []netip.Addr{netip.MustParseAddr(c.gateway)})
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestAFileThatCameLeavesUnlessItWasChangedOrIsNeeded(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	needs, files := &workerapi.Container{Origin: "first", Secrets: map[string]string{}}, []manager.HostFile{{Path: dir, Mode: os.ModeDir | 0o700, UID: -1, GID: -1}}
	for _, name := range []string{"plain", "changed", "needed"} {
		f := manager.HostFile{Path: filepath.Join(dir, name), Mode: 0o640, UID: -1, GID: -1, Content: []byte(name)}
		needs.Secrets[f.Path], files = fileSum(needs.Origin, f.Content), append(files, f)
	}
	c := manager.Container{HostFiles: lackingHostFiles(needs)}
	if err := writeHostFiles(files); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "changed"), "by a user")
	if err := writeHostFiles(files); err != nil { // as for the next container of the project
		t.Fatal(err)
	}
	if err := removeHostFiles(t.Context(), c, []dockerListed{{Mounts: []dockerMount{{Source: filepath.Join(dir, "needed")}}}}); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(dir); fmt.Sprint(left) != "[- changed - needed]" {
		t.Errorf("this is left: %v", left)
	}
}

// FuzzDockerRecords holds that a container made from any records is disarmed, and waits for its tree.
func FuzzDockerRecords(f *testing.F) {
	f.Add([]byte(`{"networks": [{"Name": "bridge"}], "container": ` + inspected + `}`))
	f.Add([]byte(`{"container": {"Config": {}, "HostConfig": {"Mounts": [null], "Annotations": {"drover.seat": "/"}}, "Mounts": [{"Type": "volume"}]}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := parseRecords(manager.Records{Files: map[string][]byte{dockerFile: b}})
		if err != nil {
			return
		}
		r.is.check()
		var host struct {
			Annotations   map[string]string
			RestartPolicy json.RawMessage
		}
		var all object
		if err := json.Unmarshal(r.order(manager.Container{Planned: "p", Store: "/store"}, "image", nil)["HostConfig"], &all); err != nil {
			t.Fatal(err)
		}
		host.RestartPolicy = all["RestartPolicy"]
		if json.Unmarshal(all["Annotations"], &host.Annotations) != nil || host.Annotations["drover.seat"] != "/store/drover-p" || !bytes.Contains(host.RestartPolicy, []byte(`"no"`)) {
			t.Errorf("the order has %s", all)
		}
	})
}
