package labels

import (
	"strings"
	"testing"

	"drover/internal/errs"
)

func TestSelectorsMeanWhatTheyDoInKubernetes(t *testing.T) {
	has := Set{"rack": "a1", "example.com/gen": "7", "gpu": "", "in": "in"}
	for text, want := range map[string]bool{
		"rack=a1": true, "rack == a1": true, "rack=a2": false, "rack!=a1": false, "zone!=x": true,
		"rack in (a2, a1)": true, "rack in(a2)": false, "rack notin (a1)": false, "zone notin (x,y)": true,
		"gpu": true, "gpu=": true, "zone=": false, "!gpu": false, "! zone": true, "in in (in)": true,
		"example.com/gen>6": true, "example.com/gen<7": false, "rack>0": false,
		"rack in (a1,a2),gpu,!zone": true, "rack=a1,zone": false,
	} {
		s, err := Parse(text)
		if err != nil || s.Matches(has) != want {
			t.Errorf("%s: %v, %v; want %v", text, s.Matches(has), err, want)
		}
	}
}

func TestWhatIsNoSelectorIsRefused(t *testing.T) {
	for _, text := range []string{
		"", " ", ",", "a=b,", "=b", "a b", "a in b", "a in ()", "a in (b", "a in (b))", "!a=b", "a===b", "a>b", "a=b c",
		"a=*", "A_/b", "a/b/c", "-a", strings.Repeat("a", 64),
	} {
		if _, err := Parse(text); err == nil || errs.KindOf(err) != errs.Invalid {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestASetIsChangedInACopy(t *testing.T) {
	was, err := ParseSet("b=2,a=1")
	if now := was.With(Set{"c": ""}, "a"); err != nil || was.String() != "a=1,b=2" || now.String() != "b=2,c=" {
		t.Errorf("%v became %v: %v", was, now, err)
	}
}
