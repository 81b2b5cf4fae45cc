package transfertest

import (
	"net"
	"sync"
)

// Pipe returns both ends of an in-memory connection that is buffered like a socket.
func Pipe() (a, b net.Conn) {
	return NewNetwork().pair("a", "b:1")
}

// Faulty is a connection that injects a fault at a given offset of the written data.
type Faulty struct {
	net.Conn
	// CutAt closes the connection after this many bytes. A negative value disables it.
	CutAt int
	// FlipAt flips a bit of the byte at this offset. A negative value disables it.
	FlipAt int

	mu      sync.Mutex
	written int
}

func (f *Faulty) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	from := f.written
	if i := f.FlipAt - from; f.FlipAt >= 0 && i >= 0 && i < len(p) {
		p = append([]byte(nil), p...)
		p[i] ^= 0x10
	}
	if f.CutAt >= 0 && from+len(p) >= f.CutAt {
		n, _ := f.Conn.Write(p[:max(0, f.CutAt-from)])
		f.written += n
		f.Conn.Close()
		return n, net.ErrClosed
	}
	n, err := f.Conn.Write(p)
	f.written += n
	return n, err
}

// Written returns the number of bytes written.
func (f *Faulty) Written() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.written
}
