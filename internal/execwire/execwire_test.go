package execwire

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"drover/internal/errs"
)

// serve runs command as the worker's end, and returns the client's.
func serve(resized func(Size), command func(*Peer) (int, error)) net.Conn {
	client, worker := net.Pipe()
	go func() {
		p := Accept(worker, resized)
		p.Finish(command(p))
	}()
	return client
}

func TestStreamsAndTheEndArriveWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := strings.Repeat("0123456789", 3*window*maxData/10)
		conn := serve(nil, func(p *Peer) (int, error) {
			if p.CopyInput(p.Stdout()) {
				io.WriteString(p.Stderr(), "whole")
			}
			return 127, errs.New(errs.NotFound, "missing").WithNext("look")
		})
		var out, complaint strings.Builder
		code, err := Attach(t.Context(), conn, Streams{In: strings.NewReader(in), Out: &out, Err: &complaint})
		if out.String() != in || complaint.String() != "whole" || code != 127 || errs.KindOf(err) != errs.NotFound || errs.NextOf(err) != "look" {
			t.Errorf("got %d of %d bytes, %q, code %d and %v", out.Len(), len(in), &complaint, code, err)
		}
	})
}

func TestUnreadInputDelaysNeitherAResizeNorAHangUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		sizes, in := make(chan Size), bytes.NewReader(make([]byte, 4*window*maxData))
		var got Size
		var heard bool
		conn := serve(func(s Size) { got = s; cancel() }, func(p *Peer) (int, error) { <-p.Gone(); heard = true; return 0, nil })
		go func() { synctest.Wait(); sizes <- Size{1, 2} }()
		_, err := Attach(ctx, conn, Streams{In: in, Sizes: sizes})
		if !errors.Is(err, context.Canceled) || !heard || got != (Size{1, 2}) || in.Len() < 2*window*maxData {
			t.Errorf("it ends with %v; hang-up heard: %t; size %v; %d bytes are unread", err, heard, got, in.Len())
		}
	})
}

func TestAFailedInputDoesNotLookComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken, whole := errors.New("broken"), true
		conn := serve(nil, func(p *Peer) (int, error) { whole = p.CopyInput(io.Discard); return 0, nil })
		_, err := Attach(t.Context(), conn, Streams{In: io.MultiReader(strings.NewReader("half"), iotest.ErrReader(broken))})
		if !errors.Is(err, broken) || whole {
			t.Errorf("it ends with %v; the input looks whole: %t", err, whole)
		}
	})
}

// replay is a peer that sends some bytes, and then is lost.
type replay struct{ io.Reader }

func (replay) Write(p []byte) (int, error) { return len(p), nil }
func (replay) Close() error                { return nil }

func FuzzFrames(f *testing.F) {
	for _, seed := range []string{"", "i\x00\x01ae\x00\x00e\x00\x00i\x00\x01ah\x00\x00h\x00\x00", "c\x00\x001\xff\xff", "x\x00\x02{}", strings.Repeat("i\x00\x00", 2*window)} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		p := Accept(replay{bytes.NewReader(sent)}, func(Size) {})
		p.Finish(0, nil)
		<-p.Gone()
		_, err := Attach(t.Context(), replay{bytes.NewReader(sent)}, Streams{Out: io.Discard, Err: io.Discard})
		if err == nil && !bytes.Contains(sent, []byte{byte(exit)}) {
			t.Error("a lost connection looks like success")
		}
	})
}
