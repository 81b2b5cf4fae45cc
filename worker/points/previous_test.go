package points

import (
	"encoding/json"
	"testing"
)

func TestAHostTellsASenderOfThePreviousReleaseWhatItTakes(t *testing.T) {
	for want, a := range map[string]answer{
		`{"s2":true,"whole":true,"keyed":true}`: newBed(t, "beta").store("beta").of("db").ready(),
		`{"packed":true}`:                       {abilities: takesPacked},
	} {
		if got, err := json.Marshal(a); err != nil || string(got) != want {
			t.Errorf("the answer is %s, want %s: %v", got, want, err)
		}
	}
}
