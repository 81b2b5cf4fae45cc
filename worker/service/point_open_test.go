package service

import (
	"strings"
	"testing"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/model/workload"
)

// findWord lists the files below a directory that have a word in them. It leaves out holes, which are large in points.
const findWord = `
import os, sys
for top, _, names in os.walk(sys.argv[2]):
    for name in names:
        path = os.path.join(top, name)
        if os.path.islink(path) or not os.path.isfile(path): continue
        with open(path, "rb") as f:
            size, end = os.fstat(f.fileno()).st_size, 0
            while end < size:
                try: start = os.lseek(f.fileno(), end, os.SEEK_DATA)
                except OSError: break
                end = os.lseek(f.fileno(), start, os.SEEK_HOLE)
                if sys.argv[1].encode() in os.pread(f.fileno(), end - start, start): print(path)
`

// TestAnEncryptedPointSaysNothingAndIsRestored: the word is in the tree's arguments, in its environment, in 40 MB of its memory, in a file of a volume and
// in one in its own memory.
func TestAnEncryptedPointSaysNothingAndIsRestored(t *testing.T) {
	bed, sites := newSites(t, "alpha")
	alpha := sites[0]
	before := snapshotOf(t, bed)
	const word = "xyzzy-plugh"
	alpha.do(step{Do: "start", Epoch: 1, Spec: workload.Spec{
		Name: "vault", Kind: workload.Run, Volumes: []workload.Volume{{Host: "/srv/vault", Inside: "/data"}}, Env: []string{"WORD=" + word},
		Command: []string{"python3", "-c", `
import os, sys, time
word = sys.argv[1]
memory = [word + str(i) for i in range(400000)]
for path in "/data/file", "/dev/shm/file": open(path, "w").write(word * 3)
print(word, flush=True)
open("/data/ready", "w").close()
while not os.path.exists("/data/go"): time.sleep(.05)
same = all(m == word + str(i) for i, m in enumerate(memory)) and open("/data/file").read() == open("/dev/shm/file").read() == word * 3
open("/data/said", "w").write("all is there" if same else "something is lost")
time.sleep(1000)`, word},
	}})
	alpha.until("test -e /srv/vault/ready")
	key := keyring.NewSecret()
	point := alpha.do(step{Do: "points", Name: "vault", Epoch: 1, Dir: "/root/points", Count: 3, Grace: 300 * time.Millisecond, Key: key}).Point
	if found := alpha.sh("python3 -c '" + findWord + "' " + word + " /root/points"); found != "" {
		t.Errorf("it can be read in %s", found)
	}
	alpha.do(step{Do: "stop", Name: "vault", Signal: 9})
	for why, wrong := range map[string]keyring.Secret{"no key came": nil, "another key": keyring.NewSecret()} {
		if o := alpha.try(step{Do: "restore", Name: "vault", Dir: point.Dir, Epoch: 1, Key: wrong}); o.Kind != "refused" || !strings.Contains(o.Error, why) || o.Next == "" {
			t.Errorf("%s: %+v", why, o)
		}
	}
	if aside := alpha.do(step{Do: "set-aside"}).Aside; len(aside) > 0 {
		t.Errorf("what was refused has set aside %v", aside)
	}
	alpha.do(step{Do: "restore", Name: "vault", Dir: point.Dir, Epoch: 1, Key: key})
	alpha.sh("touch /srv/vault/go")
	alpha.until("test -s /srv/vault/said")
	if said := alpha.sh("cat /srv/vault/said"); said != "all is there" {
		t.Error(said)
	}
	alpha.sh("rm -rf /root/points " + strings.Join(alpha.do(step{Do: "set-aside"}).Aside, " "))
	alpha.do(step{Do: "rm", Name: "vault", Force: true})
	alpha.sh("rm -r /srv/vault")
	nothingLeft(t, bed, before)
}
