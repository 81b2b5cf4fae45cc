package execwire

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"sync"

	"drover/internal/errs"
)

// Peer is a client, as the worker sees it.
type Peer struct {
	framer
	input  chan []byte   // closed at the input's end
	gone   chan struct{} // see Gone
	closed chan struct{} // closed when nothing more can be read
}

// Accept serves the client at the other end of conn. It calls resized when the client's terminal changes. The caller
// must call Finish.
func Accept(conn io.ReadWriteCloser, resized func(Size)) *Peer {
	p := &Peer{framer: framer{conn: conn}, input: make(chan []byte, window), gone: make(chan struct{}), closed: make(chan struct{})}
	go p.receive(resized)
	return p
}

func (p *Peer) receive(resized func(Size)) {
	defer close(p.closed)
	defer p.conn.Close()
	leave := sync.OnceFunc(func() { close(p.gone) })
	defer leave()
	open := true
	for {
		k, data, err := p.read()
		var size Size
		switch {
		case err != nil, k == input && len(p.input) == window:
			return
		case k == input && open:
			p.input <- bytes.Clone(data)
		case k == inputEnd && open:
			open = false
			close(p.input)
		case k == resize && json.Unmarshal(data, &size) == nil:
			resized(size)
		case k == hangUp:
			leave()
		}
	}
}

// Gone is closed when the client has hung up or is lost.
func (p *Peer) Gone() <-chan struct{} { return p.gone }

// CopyInput writes the client's input to w, and reports whether it has got to its end.
func (p *Peer) CopyInput(w io.Writer) (whole bool) {
	for {
		select {
		case data, open := <-p.input:
			if !open {
				return true
			}
			if _, err := w.Write(data); err != nil || p.write(credit, nil) != nil {
				return false
			}
		case <-p.gone:
			return false
		}
	}
}

// Stdout returns the writer for the command's standard output.
func (p *Peer) Stdout() io.Writer { return output{&p.framer, stdout} }

// Stderr returns the writer for its standard error.
func (p *Peer) Stderr() io.Writer { return output{&p.framer, stderr} }

type output struct {
	*framer
	kind kind
}

func (o output) Write(b []byte) (n int, err error) {
	for data := range slices.Chunk(b, maxData) {
		if err := o.write(o.kind, data); err != nil {
			return n, err
		}
		n += len(data)
	}
	return n, nil
}

// Finish tells the client how the command has ended. It returns when the stream is closed: the client does that, so no
// coordinator in between drops output that is still on its way.
func (p *Peer) Finish(code int, err error) {
	e := ending{Code: code}
	if err != nil {
		err = errs.Bounded(err)
		e.Error, e.Kind, e.Next = err.Error(), errs.KindOf(err).String(), errs.NextOf(err)
	}
	if p.writeJSON(exit, e) != nil {
		p.conn.Close()
	}
	<-p.closed
}
