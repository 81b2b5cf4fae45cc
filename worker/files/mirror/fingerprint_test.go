package mirror

import "testing"

func (p *pair) fingerprint(dir string, depth Depth) string {
	p.Helper()
	v, err := p.volume(dir)
	if err != nil {
		p.Fatal(err)
	}
	defer v.Dir.Close()
	sum, _, err := Fingerprint(p.Context(), v, depth)
	if err != nil {
		p.Fatal(err)
	}
	return sum
}

func TestAFingerprintTellsWhateverIsChanged(t *testing.T) {
	p := dirPair(t)
	p.sh(`mkdir -p a/b; head -c 3000000 /dev/urandom | tr y z > a/big; echo one > a/b/small; ln -s ../nowhere a/link; ln a/b/small hard; mkfifo fifo
		truncate -s 20M sparse; printf x | dd of=sparse bs=1 seek=9000000 conv=notrunc status=none; chown 33:44 a/b/small; touch -d 2001-02-03 a/b/small`)
	p.pass(Still)
	was := p.fingerprint(p.from, All)
	if copied := p.fingerprint(p.to, All); copied != was {
		t.Errorf("a copy has %s, its original %s", copied, was)
	}
	for _, same := range []string{
		"cat a/big > /dev/null", "fallocate -d sparse; cp --sparse=never --preserve=all sparse full && mv full sparse; touch -d @1 .", "true",
	} {
		p.sh("touch -d @1 .")
		before := p.fingerprint(p.from, All)
		if p.sh(same); p.fingerprint(p.from, All) != before {
			t.Errorf("%s: it is another one", same)
		}
	}
	for _, c := range []struct {
		change string
		depth  Depth // that is needed to tell
	}{
		{"printf y | dd of=a/big bs=1 seek=2000000 conv=notrunc status=none; touch -d @5 a/big", All},
		{"printf y | dd of=sparse bs=1 seek=9000001 conv=notrunc status=none; touch -d @5 sparse", All},
		{"truncate -s 21M sparse; touch -d @5 sparse", Names},
		{"chmod 600 a/b/small", Names}, {"chown 1 a/link -h", Names}, {"python3 -c 'import os; os.setxattr(\"a\", \"user.x\", b\"y\")'", Names},
		{"ln -sfn ../elsewhere a/link; touch -h -d @5 a/link a", Names}, {"cp -p hard new; mv new hard", Names},
		{"mv a/big a/bigger", Names}, {"touch a/b/small", Names}, {"rm fifo; mknod fifo c 1 3", Names},
	} {
		p.sh("touch -d @5 a/big sparse a . ; touch -h -d @5 a/link")
		names, all := p.fingerprint(p.from, Names), p.fingerprint(p.from, All)
		p.sh(c.change + "; touch -d @5 .")
		if p.fingerprint(p.from, All) == all {
			t.Errorf("%s: it is the same", c.change)
		}
		if told := p.fingerprint(p.from, Names) != names; told != (c.depth == Names) {
			t.Errorf("%s: without contents the change is told: %t", c.change, told)
		}
	}
}
