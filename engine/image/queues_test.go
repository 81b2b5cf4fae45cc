package image

import (
	"reflect"
	"testing"
)

func queuesOf(packets ...string) []byte {
	out := imageHead(magicQueues)
	for _, p := range packets {
		out = append(withRecord(out, withNumbers(nil, 1, 7, 2, uint64(len(p)))), p...)
	}
	return out
}

func TestQueuedPacketsKeepTheirBounds(t *testing.T) {
	whole := queuesOf("1", "22")
	if got, err := packetsIn(whole); !reflect.DeepEqual(got, map[uint64][]Packet{7: {{Data: []byte("1")}, {Data: []byte("22")}}}) {
		t.Errorf("the packets are %v: %v", got, err)
	}
	if got, err := packetsIn(whole[:len(whole)-1]); err == nil {
		t.Errorf("a torn image has the packets %v", got)
	}
}

func FuzzQueues(f *testing.F) {
	f.Add(queuesOf("1", "22"))
	f.Fuzz(func(t *testing.T, image []byte) {
		all, _ := packetsIn(image)
		left := len(image)
		for _, q := range all {
			for _, p := range q {
				if left -= len(p.Data); left < 0 {
					t.Fatal("the packets are larger than their image")
				}
			}
		}
	})
}
