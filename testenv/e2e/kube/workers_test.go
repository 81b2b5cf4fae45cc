package kube

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	core "k8s.io/api/core/v1"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/built"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/kubelab"
	"drover/worker/move/rules"
)

// TestWorkersCarryPods takes the controller's place, so that it can choose each hop's volumes and probation.
func TestWorkersCarryPods(t *testing.T) {
	t.Parallel()
	drover, err := built.Program(t.Context(), built.Drover, "halts")
	fixture.Check(t, err)
	o := kubelab.Options{Drover: drover, Nodes: []string{"alpha", "beta"}, Log: os.Stderr}
	s := &stage{Cluster: fixture.New(t, o.Cluster())}
	s.lab, err = kubelab.On(t.Context(), s.Cluster.Cluster, o)
	fixture.Check(t, err)
	for _, m := range s.Workers {
		fixture.Sh(t, m.Host, "drover-kube node")
	}
	fixture.Check(t, s.lab.Apply(t.Context(), "---\n{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: drover}, handler: drover}"))
	t.Run("files and sessions", s.carriesSettings)
	t.Run("jobs", s.carriesJobs)
	t.Run("claims", s.carriesClaims)
	if !t.Failed() {
		s.hasNothingLeft(t)
	}
}

// hopper is a pod that a test moves between alpha and beta. In its spec, POD stands for each pod's name.
type hopper struct {
	s         *stage
	t         *testing.T
	app, spec string
	claims    bool // each pod gets the claims POD-local and POD-host
	calls     api.Calls
	made      int
	now, next core.Pod
	names     []string // of the workloads
}

func (s *stage) newHopper(t *testing.T, app, spec string, claims bool) *hopper {
	t.Helper()
	c, err := s.Connect(t.Context())
	fixture.Check(t, err)
	t.Cleanup(func() { c.Close() })
	h := &hopper{s: s, t: t, app: app, spec: spec, claims: claims, calls: c.Calls()}
	h.now = h.create("alpha", "", "")
	return h
}

const hopperClaim = `---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: POD-%s}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce],
 %s: {path: /disk/POD/%[1]s}, nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: POD-%[1]s},
 spec: {volumeName: POD-%[1]s, storageClassName: "", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
`

func (h *hopper) create(node, metadata, spec string) core.Pod {
	h.t.Helper()
	h.made++
	name, objects := fmt.Sprint(h.app, h.made), ""
	if h.claims {
		fixture.Sh(h.t, h.s.Member(h.t, node).Host, "mkdir -p /disk/"+name+"/local/lost+found /disk/"+name+"/host")
		objects = fmt.Sprintf(hopperClaim, "local", "local") + fmt.Sprintf(hopperClaim, "host", "hostPath")
	}
	objects += fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {%sname: POD, labels: {app: POD}}, spec: {%snodeName: %s, %s}}", metadata, spec, node, h.spec)
	fixture.Check(h.t, h.s.lab.Apply(h.t.Context(), strings.NewReplacer("POD", name, "IMAGE", kubelab.Image, "\t", " ").Replace(objects)))
	h.s.sh(h.t, "kubectl wait --for condition=Ready --timeout 3m pod/"+name)
	return h.s.pod(h.t, name)
}

// prepare creates a replacement on the other node, and adopts the containers. All init containers are sidecars.
func (h *hopper) prepare() {
	h.t.Helper()
	containers := slices.Concat(h.now.Spec.InitContainers, h.now.Spec.Containers)
	var placeholders []string
	for _, c := range containers {
		placeholders = append(placeholders, fmt.Sprintf("%q: {}", c.Name))
	}
	note := fmt.Sprintf(`annotations: {%s: '{"seats": {%s}}'}, `, workload.PodAnnotation, strings.Join(placeholders, ","))
	h.next, h.names = h.create(h.s.other(h.now.Spec.NodeName).Name, note, "runtimeClassName: drover, "), nil
	for i, c := range containers {
		spec := workload.Spec{
			Name: h.next.Name + "-" + c.Name, Kind: workload.Adopt, Find: workload.Find{Container: fmt.Sprintf("kube:%s.%s", h.now.UID, c.Name)},
			FindVolumes: true, ResetConnections: true, Pod: &workload.Pod{Next: string(h.next.UID), First: i == 0},
		}
		if h.claims {
			spec.Pod.Copies = []workload.PodCopy{
				{Volume: "local", From: h.now.Name + "-local", To: h.next.Name + "-local"},
				{Volume: "host", From: "/disk/" + h.now.Name + "/host", To: "/disk/" + h.next.Name + "/host"},
			}
		}
		_, err := h.calls.Run(h.t.Context(), api.RunRequest{Spec: spec, Host: h.now.Spec.NodeName})
		fixture.Check(h.t, err)
		h.names = append(h.names, spec.Name)
	}
}

func (h *hopper) migrate(probation time.Duration) (api.Migration, error) {
	req := api.MigrateRequest{Workload: h.names[0], To: h.next.Spec.NodeName, Set: &api.SetRequest{With: h.names[1:]}}
	req.Options.Probation = probation
	return h.calls.Migrate(h.t.Context(), req)
}

// move moves the prepared pod, calls meanwhile unless it is nil, and deletes the pod that has no tree in the end.
func (h *hopper) move(want migration.Phase, probation time.Duration, meanwhile func(migration.ID)) {
	h.t.Helper()
	m, err := h.migrate(probation)
	if fixture.Check(h.t, err); meanwhile != nil {
		meanwhile(m.ID)
	}
	if m = h.s.AwaitEnd(h.t, m.ID); m.Phase != want {
		h.t.Fatal(h.s.Ask(h.t, "show", string(m.ID)))
	}
	for _, name := range h.names {
		h.s.AwaitWorkload(h.t, name, "its move has ended", func(w api.Workload) bool { return w.Migration == "" })
	}
	if want == migration.Done {
		h.now, h.next = h.next, h.now
	}
	h.s.sh(h.t, "kubectl delete --force --grace-period 0 pod "+h.next.Name)
	for _, name := range h.names {
		fixture.Until(h.t, name+" is released", func(ctx context.Context) error { _, err := h.calls.Release(ctx, name); return err })
	}
}

func (h *hopper) awaitReleased(migration.ID) {
	for _, name := range h.names {
		if id := h.s.Workload(h.t, name).Migration; id != "" {
			h.s.AwaitMigration(h.t, id, "it runs", func(m api.Migration) bool { return m.Phase == migration.Released || m.Phase.Final() })
		}
	}
}

// exec returns the command that runs a script in the container main.
func (h *hopper) exec(script string) string {
	return "kubectl exec -c main " + h.now.Name + " -- sh -ec '" + script + "'"
}

// on runs a script on a pod's node.
func (h *hopper) on(p core.Pod, script string) string {
	h.t.Helper()
	return fixture.Sh(h.t, h.s.Member(h.t, p.Spec.NodeName).Host, "set -e; "+strings.ReplaceAll(script, "POD", p.Name))
}

// reloader watches two files as a reloader of certificates does, and logs them. It keeps a subPath and its token open.
// redis is an init that reaps no orphans.
var reloader = fmt.Sprintf(`volumes: [{name: tls, secret: {secretName: tls}}, {name: conf, configMap: {name: conf, defaultMode: 0755}},
	{name: about, downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}}],
containers: [{name: main, image: IMAGE, command: [redis-server, --save, "", --unixsocket, /tmp/socket], volumeMounts: &mounts [
	{name: tls, mountPath: /tls}, {name: about, mountPath: /about}, {name: conf, mountPath: /all}, {name: conf, mountPath: /etc/script, subPath: script},
	{name: tls, mountPath: /etc/key, subPath: key}]},
	{name: watcher, image: IMAGE, volumeMounts: *mounts, command: [perl, -e, '$| = 1; open C, "/etc/script" or die;
	open T, "/var/run/secrets/kubernetes.io/serviceaccount/token" or die; $fd = syscall %d, 0; open I, "<&=$fd"; @files = qw(/tls/crt /about/name);
	do { for (@files) { syscall %d, $fd, $_, %d; open F, $_; print <F>, ","; close F } seek C, 0, 0; print <C>, "\n" } while sysread I, $event, 4096']}]`,
	unix.SYS_INOTIFY_INIT1, unix.SYS_INOTIFY_ADD_WATCH, unix.IN_DELETE_SELF)

func (s *stage) carriesSettings(t *testing.T) {
	set := func(word string) {
		fixture.Check(t, s.lab.Apply(t.Context(), strings.ReplaceAll(`---
{apiVersion: v1, kind: Secret, metadata: {name: tls}, stringData: {crt: WORD, key: WORD}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: conf}, data: {script: echo WORD}}`, "WORD", word)))
	}
	set("first")
	h := s.newHopper(t, "reloader", reloader, false)
	sees := func(word string) { // a change of the pod hurries its kubelet
		t.Helper()
		s.soon(t, fmt.Sprintf("kubectl annotate --overwrite pod %s poke=$RANDOM; kubectl logs --tail 1 -c watcher %[1]s | grep -x '%s,%[1]s,echo first'; %[3]s | grep %[2]s",
			h.now.Name, word, h.exec("/all/script")))
	}
	set("second")
	sees("second")
	plain := s.background(t, h.exec("sleep 1001 | cat; : >/tmp/went-on"))
	terminal := s.background(t, "script -qec \"kubectl exec -it -c main "+h.now.Name+" -- sh -ic 'redis-cli -s /tmp/socket blpop never 0; : >/tmp/went-on'\" /dev/null")
	s.soon(t, h.exec("redis-cli info")+" | grep blocked_clients:1")
	h.prepare()
	s.soon(t, "drover doctor "+h.names[0]+" --to beta | grep 'ends the exec session'")
	for i, word := range []string{"second", "thirteenth"} {
		if i > 0 {
			h.prepare()
		}
		h.move(migration.Done, 0, nil)
		sees(word)
		set("thirteenth")
		sees("thirteenth")
		s.sh(t, h.exec(`[ "$(/etc/script) $(cat /etc/key)" = "first first" ]; set -- /tls/..2* /about/..2*; [ $# = 2 ]; [ ! -e /tmp/went-on ];
			[ -z "$(cat /proc/1/task/1/children)" ]`))
	}
	for _, wait := range []func() (string, error){plain, terminal} {
		if said, _ := wait(); !strings.Contains(said, "137") {
			t.Errorf("a session has ended with: %s", said)
		}
	}
}

// finisher ends with the code in /work/code. Its sidecar fails when the kubelet ends it.
const finisher = `restartPolicy: %s, volumes: [{name: work, emptyDir: {}}],
initContainers: [{name: side, image: IMAGE, restartPolicy: Always, command: [perl, -e, '$SIG{TERM} = sub { exit 143 }; sleep 1 while 1']}],
containers: [{name: main, image: IMAGE, volumeMounts: [{name: work, mountPath: /work}],
	command: [perl, -e, 'select undef, undef, undef, 0.01 until -s "/work/code"; open F, "/work/code"; unlink "/work/code"; exit <F>']}]`

func (s *stage) carriesJobs(t *testing.T) {
	var h *hopper
	start := func(app, policy string) {
		h = s.newHopper(t, app, fmt.Sprintf(finisher, policy), false)
		h.prepare()
	}
	end := func(p core.Pod, code int) {
		h.on(p, fmt.Sprintf("echo %d >/var/lib/kubelet/pods/%s/volumes/kubernetes.io~empty-dir/work/code", code, p.UID))
	}
	shows := func(p core.Pod, want string) {
		t.Helper()
		s.soon(t, "kubectl get pod "+p.Name+" -o jsonpath='{.status.phase} {.status.containerStatuses[0].restartCount} {.status.containerStatuses[0]..exitCode}' | grep -x '"+want+"'")
	}

	t.Log("it fails after a move and is restarted, and then finishes as soon as it has moved again")
	start("again", "OnFailure")
	h.move(migration.Done, 0, nil)
	end(h.now, 3)
	shows(h.now, "Running 1 3")
	h.prepare()
	held := fixture.Halt(t, s.Alpha, migration.Target, rules.WriteHeld)
	h.move(migration.Done, 8*time.Second, func(migration.ID) {
		defer held()()
		end(h.next, 0)
	})
	shows(h.now, "Succeeded 0 0")

	t.Log("it ends in the rounds")
	start("early", "Never")
	copying := fixture.Halt(t, s.Alpha, migration.Source, rules.Copy)
	h.move(migration.RolledBack, 0, func(migration.ID) {
		defer copying()()
		end(h.now, 7)
		shows(h.now, "Failed 0 7")
	})
	shows(h.now, "Failed 0 7")
}

// claimant has its data in a subPath of one claim, with a file of another volume in it. Its first container mounts neither.
const claimant = `securityContext: {runAsUser: 999, fsGroup: 2000}, volumes: [{name: ca, configMap: {name: kube-root-ca.crt}},
	{name: local, persistentVolumeClaim: {claimName: POD-local}}, {name: host, persistentVolumeClaim: {claimName: POD-host}}],
containers: [{name: idle, image: IMAGE, command: [/bin/sleep, infinity]}, {name: main, image: IMAGE,
	command: [redis-server, --protected-mode, "no", --dir, /data, --save, "", --appendonly, "yes", --appendfsync, always],
	volumeMounts: [{name: local, mountPath: /data, subPath: deep/data}, {name: ca, mountPath: /data/ca, subPath: ca.crt}, {name: host, mountPath: /host, readOnly: true}]}]`

func (s *stage) carriesClaims(t *testing.T) {
	h := s.newHopper(t, "claimant", claimant, true)
	count := 0
	write := func(p core.Pod) redis {
		t.Helper()
		conn := dialRedis(t, s.other(p.Spec.NodeName), p.Status.PodIP)
		count++
		if got, err := conn.ask("INCR rows"); got != fmt.Sprint(":", count) {
			t.Fatalf("write %d is answered with %q: %v", count, got, err)
		}
		return conn
	}
	const list = `cd /disk/POD; find local host -printf '%p %M %U %G\n' -type f -exec md5sum {} + | sort`
	h.on(h.now, `cd /disk/POD; echo a >local/lost+found/1; echo b >local/beside; head -c 3M /dev/urandom >host/big; chown 7:8 host local/deep; chmod 2751 host`)
	fixture.Check(t, unix.Setxattr(s.Alpha.Path("/disk/claimant1/host/big"), "user.mark", []byte("x"), 0))
	idle := write(h.now)
	before := h.on(h.now, list)

	h.prepare()
	mounted := fmt.Sprintf("/var/lib/kubelet/pods/%s/volumes/kubernetes.io~local-volume/POD-local", h.next.UID)
	for _, c := range [][3]string{
		{"is not empty", "touch /disk/POD/host/theirs", "rm /disk/POD/host/theirs"},
		{"has not mounted", "umount " + mounted, "mount --bind /disk/POD/local " + mounted},
	} {
		h.on(h.next, c[1])
		if _, err := h.migrate(0); err == nil || !strings.Contains(err.Error(), c[0]) {
			t.Fatalf("after %s: %v", c[1], err)
		}
		h.on(h.next, c[2])
	}
	h.move(migration.Done, 0, func(id migration.ID) {
		h.awaitReleased(id)
		released := time.Now()
		fixture.Check(t, idle.SetDeadline(released.Add(hosttest.Patience)))
		if _, err := idle.in.ReadByte(); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("an idle client of the old address gets %v", err)
		}
		t.Log("an idle client was reset within", time.Since(released))
	})
	if was, is := h.on(h.next, list), h.on(h.now, list); was != before || is != before {
		t.Errorf("the volumes had\n%s\nthe old ones have\n%s\nand the new ones\n%s", before, was, is)
	}
	_, err := unix.Getxattr(s.Beta.Path("/disk/claimant2/host/big"), "user.mark", nil)
	fixture.Check(t, err)

	t.Log("a write in probation outlasts the death of the program, and that of its node")
	for _, kill := range []func(){
		func() {
			for _, pid := range s.Alpha.Processes(regexp.MustCompile(`^redis-server|^/bin/sleep.infinity`)) {
				_ = unix.Kill(pid, unix.SIGKILL) // it may have ended
			}
		},
		func() { reboot(t, s.Beta) },
	} {
		h.prepare()
		h.move(migration.Done, time.Hour, func(id migration.ID) {
			h.awaitReleased(id)
			write(h.next)
			kill()
		})
		s.soon(t, h.exec("redis-cli get rows")+fmt.Sprint(" | grep -x ", count)+"; kubectl exec -c idle "+h.now.Name+" -- ls")
	}
}
