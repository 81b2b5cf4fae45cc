package transfer

import (
	"bytes"
	"encoding/json"
	"testing"
)

func TestATargetTellsWhichFeaturesItHasToo(t *testing.T) {
	for _, c := range []struct{ wanted, has, want uint8 }{{0, 3, 0}, {3, 0, 0}, {6, 3, 2}, {127, 127, 127}} {
		target := newApplier(featured{&counting{}, Limits{Features: c.has}})
		if err := target.hello(hello{Version: version, Key: newKey(), Features: c.wanted}, false); err != nil {
			t.Fatal(err)
		}
		defer target.close()
		said := plainFrame(fState, target.state.encode())
		s, err := NewSender(t.Context(), scripted{bytes.NewReader(append(said, plainFrame(fHave, have{}.encode())...))}, SenderConfig{Features: c.wanted})
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Features(); got != c.want {
			t.Errorf("asked for %07b, a target with %07b grants %07b", c.wanted, c.has, got)
		}
		s.Close()
	}
}

func TestTheEighthFeatureLengthensStateOnlyForThoseWhoAsk(t *testing.T) {
	for _, c := range []struct{ wanted, has, want uint8 }{{127, 255, 127}, {255, 127, 127}, {255, 129, 129}} {
		target := newApplier(featured{&counting{}, Limits{Features: c.has}})
		if err := target.hello(hello{Version: version, Key: newKey(), Features: c.wanted}, false); err != nil {
			t.Fatal(err)
		}
		said := target.state.encode()
		if s, err := decodeState(said); err != nil || s.features != c.want || len(said) != stateSize+int(c.want>>7) {
			t.Errorf("%+v: STATE has %d bytes and the features %d: %v", c, len(said), s.features, err)
		}
	}
}

// Releases without features read and write that whole byte of STATE as the staged flag.
func TestWithoutFeaturesStateIsAsItWas(t *testing.T) {
	for _, staged := range []bool{false, true} {
		b := state{staged: staged}.encode()
		if was := map[bool]byte{true: 1}[staged]; b[16] != was {
			t.Errorf("staged %t is said as %d", staged, b[16])
		}
		if s, err := decodeState(b); err != nil || s.staged != staged || s.features != 0 {
			t.Errorf("staged %t is read as %+v, %v", staged, s, err)
		}
	}
	if b, _ := json.Marshal(hello{}); bytes.Contains(b, []byte("features")) {
		t.Errorf("HELLO without features is %s", b)
	}
	staged, err := decodeState(state{staged: true, features: 127}.encode())
	if err != nil || !staged.staged || staged.features != 127 {
		t.Errorf("%+v, %v", staged, err)
	}
}

// featured is a target that is asked for its limits only.
type featured struct {
	*counting
	limits Limits
}

func (l featured) Limits() Limits { return l.limits }
