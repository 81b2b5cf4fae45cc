package transfer

import (
	"bytes"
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

// featured is a target that is asked for its limits only.
type featured struct {
	*counting
	limits Limits
}

func (l featured) Limits() Limits { return l.limits }
