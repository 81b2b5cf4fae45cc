package mirror

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
)

// listedPair is a directory, and an encrypted copy that has an Inventory.
func listedPair(t *testing.T) *pair {
	key, err := atrest.NewKey(keyring.NewSecret())
	if err != nil {
		t.Fatal(err)
	}
	p := dirPair(t)
	p.to = filepath.Join(p.to, "files", "volume")
	if err := os.MkdirAll(p.to, 0o700); err != nil {
		t.Fatal(err)
	}
	p.keys, p.inventory = map[string]*atrest.Key{p.to: key}, NewInventory()
	return p
}

// top opens the directory that the Inventory is of.
func (p *pair) top(v *Inventory) Volume {
	d, err := os.Open(filepath.Join(p.to, "../.."))
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { d.Close() })
	return Volume{Dir: d, Key: p.keys[p.to], Inventory: v, Skip: func(string) bool { return false }}
}

const listedFiles = `mkdir -p d/e/f; echo one >small; echo two >other; : >empty; seq 300000 >d/large; ln -s small link; ln small hard
	truncate -s 40M sparse; seq 3000 | dd of=sparse bs=1M seek=20 conv=notrunc status=none; mkfifo fifo; mknod null c 1 3
	cp small suid; chown 7:8 suid; chmod 4750 suid; echo x >"$(printf 'not utf-8 \377')"; touch -d 2001-01-01 d/e small`

func TestAnInventoryFollowsItsCopyAndUnpackMakesTheOriginal(t *testing.T) {
	p := listedPair(t)
	stored := p.inventory.Encode()
	for _, change := range []string{
		listedFiles,
		`echo longer >>small; truncate -s 1000001 d/large; mv hard d/moved; ln -sfn other link; chmod 711 d`,
		`mv d/e top; mv small x; mv other small; mv x other; fallocate -p -o 8192 -l 600000 d/large; ln sparse sparse2`,
		`rm -r top suid; echo file >top; mkdir suid; truncate -s 20971621 sparse; chown -h 9 link`,
		`truncate -s 0 d/large; truncate -s 70M sparse; seq 9 >>sparse; rm -r d/moved; mkdir -p $(printf 'long/%.0s' $(seq 818))`,
	} {
		p.sh(change)
		p.pass(Still)
		stored = append(stored, p.inventory.Changes()...)
		appended, err1 := DecodeInventory(stored)
		whole, err2 := DecodeInventory(p.inventory.Encode())
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		for i, v := range []*Inventory{p.inventory, appended, whole} {
			if err := (Checker{p.top(v), Reading(i)}).All(t.Context()); err != nil {
				t.Fatalf("inventory %d after %s: %v", i, change, err)
			}
		}
		p.inventory = appended                 // as after a restart
		if strings.Contains(change, "long/") { // more than the comparison can walk
			break
		}
		taken, err := TakeInventory(t.Context(), p.top(nil))
		if err == nil {
			err = Checker{p.top(taken), Blocks}.All(t.Context())
		}
		back := newPair(t, p.from, t.TempDir())
		from, err1 := p.volume(p.to)
		to, err2 := back.volume(back.to)
		if err = errors.Join(err, err1, err2, Unpack(t.Context(), from, to), from.Dir.Close(), to.Dir.Close()); err != nil {
			t.Fatal(err)
		}
		back.equal("after " + change)
	}
}

func TestAChangeOfAPointCostsItsInventoryOnlyThatChange(t *testing.T) {
	p := listedPair(t)
	p.ahead = 2 * settledAfter
	p.sh(`touch $(seq 500); for i in $(seq 0 50); do echo x | dd of=large bs=16M seek=$i status=none; done`)
	p.pass(Still)
	all := len(p.inventory.Changes())
	p.sh(`echo y | dd of=large conv=notrunc status=none`)
	p.pass(Still)
	if one := len(p.inventory.Changes()); one > 150 {
		t.Errorf("one block takes %d bytes, and everything %d", one, all)
	}
}

func TestDamageIsFoundAlsoAfterLaterChanges(t *testing.T) {
	const keepTime = `t() ( f=$1; shift; s=$(stat -c %y $f); "$@"; touch -h -d "$s" $f ); `
	for damage, says := range map[string]string{
		`t d/large dd if=/dev/zero of=d/large bs=4096 count=1 conv=notrunc status=none`: "d/large has lost blocks",
		`t d/large cp ../../../stale d/large`:                                           "d/large has lost blocks",
		`t sparse fallocate -p -l 30M sparse`:                                           "sparse has lost blocks",
		`t sparse dd if=d/large of=sparse bs=8k count=1 conv=notrunc status=none`:       "sparse has lost blocks",
		`t other cp small other`:                                                        "other has lost blocks",
		`t other truncate -s -1 other`:                                                  "other does not have its size",
		`t empty truncate -s 100 empty`:                                                 "empty does not have its size",
		`t . rm empty`:                                                                  "empty is missing",
		`t d/e rmdir d/e/f`:                                                             "d/e/f is missing",
		`t d touch d/new`:                                                               "d/new does not belong",
		`chmod u-s suid`:                                                                "suid has another owner",
		`chown 3 d/e`:                                                                   "d/e has another owner",
		`touch d/e`:                                                                     "d/e was changed",
		`t . t link ln -sfn other link`:                                                 "link leads elsewhere",
		`t . sh -c 'cp -a small h; mv h hard'`:                                          "is no longer a link",
		`t . sh -c 'rm other; mkfifo other'`:                                            "other is another kind",
	} {
		p := listedPair(t)
		p.ahead = 2 * settledAfter
		p.sh(listedFiles)
		p.pass(Still)
		inCopy := newPair(t, p.to, "")
		inCopy.sh(`cp d/large ../../../stale`)
		p.sh(`echo y | dd of=d/large conv=notrunc status=none`)
		p.pass(Still)
		inCopy.sh(keepTime + damage)
		p.sh(`echo z | dd of=d/large bs=4096 seek=2 conv=notrunc status=none; echo new >new`)
		p.pass(Still)
		var found atrest.Damage
		if err := (Checker{p.top(p.inventory), Tables}).All(t.Context()); !errors.As(err, &found) || !strings.Contains(found.What, says) {
			t.Errorf("after %s it says %v", damage, err)
		}
	}
}

func FuzzInventory(f *testing.F) {
	v := NewInventory()
	dir, file := v.add(2, 0o40000), v.add(3, 0o100000)
	v.link(name{v.items[topItem], "d"}, dir)
	v.link(name{dir, "f"}, file)
	file.sums.Set(4, atrest.Sum{5, 6})
	f.Add(v.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := DecodeInventory(b)
		if err != nil {
			return
		}
		for _, p := range v.Pieces() {
			v.items[p.item].path()
		}
	})
}
