package points

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"testing"

	"drover/internal/crypto/blocksum"
)

func TestTheDigestFindsDamageWithAndWithoutAKey(t *testing.T) {
	key := blocksum.NewKey()
	for _, c := range []struct{ keyed, damaged bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		near, far := net.Pipe()
		var wire bytes.Buffer
		in, answered := &frames{rw: &wire, sum: sha256.New()}, make(chan error)
		go func() {
			var o offer
			err := hear(far, &o)
			in.keyed = o.summer()
			answered <- errors.Join(err, say(far, answer{}))
		}()
		var offered offer
		if c.keyed {
			offered.SumKey = key[:]
		}
		s, err := offerTo(t.Context(), "beta", near, offered)
		if err = errors.Join(err, <-answered); err != nil {
			t.Fatal(err)
		}
		s.frames.rw = &wire
		if _, err := s.frames.Write(make([]byte, maxFrame+100)); err != nil {
			t.Fatal(err)
		}
		if wire.Write(make([]byte, 4)); c.damaged {
			wire.Bytes()[1000] ^= 1
		}
		if _, err := io.Copy(io.Discard, in); err != nil || (in.digest() != s.frames.digest()) != c.damaged {
			t.Errorf("%+v: sent %s, received %s: %v", c, s.frames.digest(), in.digest(), err)
		}
	}
}
