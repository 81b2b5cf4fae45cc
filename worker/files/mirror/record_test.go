package mirror

import (
	"encoding/json"
	"math"
	"reflect"
	"testing"
)

// A record of data is encoded by hand, and other readers use encoding/json.
func TestARecordOfDataIsJSON(t *testing.T) {
	for _, at := range []int64{0, 4096, math.MaxInt64} {
		want, general := record{Do: doData, At: at, Size: 77}, record{}
		b, err := want.marshal()
		if err == nil {
			err = json.Unmarshal(b, &general)
		}
		if own, ok := parseData(b); err != nil || !ok || !reflect.DeepEqual(own, want) || !reflect.DeepEqual(general, want) {
			t.Errorf("%s is read as %+v and as %+v: %v", b, own, general, err)
		}
	}
	for _, other := range []string{`{"do":"data","size":7}`, `{"do":"data","at":1}`, `{"do":"data","at":1,"size":2,"new":true}`} {
		if r, ok := parseData([]byte(other)); ok {
			t.Errorf("%s is read as %+v", other, r)
		}
	}
}
