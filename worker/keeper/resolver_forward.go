package keeper

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"time"

	"drover/internal/wait"
)

// Limits per tree. Programs retry dropped queries.
const (
	maxLookups     = 64
	maxConnections = 16
	largest        = 64 << 10
)

const (
	// dnsAnswerTime is the timeout for the last name server, and nextTime for the others.
	dnsAnswerTime = 10 * time.Second
	nextTime      = 2 * time.Second
	// connectionTime is the maximum lifetime of a TCP connection.
	connectionTime = time.Minute
	// calmDown is the pause after a socket error, which prevents a busy loop.
	calmDown = 100 * time.Millisecond
)

// dnsForwarder forwards DNS queries until it is closed.
type dnsForwarder struct {
	udp     *net.UDPConn
	tcp     *net.TCPListener
	servers func() []netip.AddrPort
	cluster *clusterNames
}

// forwardIn starts forwarding queries from the two sockets to the servers in resolvConf. It takes ownership of the
// sockets. A cluster that is not nil answers the datagrams that it can.
func forwardIn(cluster *clusterNames, udp *net.UDPConn, tcp *net.TCPListener, resolvConf string) *dnsForwarder {
	f := &dnsForwarder{udp: udp, tcp: tcp, cluster: cluster, servers: func() []netip.AddrPort { return servers(resolvConf) }}
	f.start()
	return f
}

func (f *dnsForwarder) start() {
	go f.answerDatagrams()
	go f.answerConnections()
}

// Close stops the forwarder. Pending queries are not answered.
func (f *dnsForwarder) Close() error { return errors.Join(f.udp.Close(), f.tcp.Close()) }

func (f *dnsForwarder) answerDatagrams() {
	room := make(chan struct{}, maxLookups)
	question, control := make([]byte, largest), make([]byte, 64)
	for {
		n, controls, _, from, err := f.udp.ReadMsgUDPAddrPort(question, control)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			wait.For(calmDown)
		}
		if err != nil || n < headerLength {
			continue
		}
		select {
		case room <- struct{}{}:
		default:
			continue
		}
		asked, way := bytes.Clone(question[:n]), bytes.Clone(control[:controls])
		go func() {
			defer func() { <-room }()
			_, _, _ = f.udp.WriteMsgUDPAddrPort(f.ask(asked), way, from) // one that is lost is asked for again
		}()
	}
}

// ask returns the first name server's answer, or SERVFAIL if none answers.
func (f *dnsForwarder) ask(question []byte) []byte {
	if answer := f.cluster.answer(question); answer != nil {
		return answer
	}
	all := f.servers()
	for i, server := range all {
		within := nextTime
		if i == len(all)-1 {
			within = dnsAnswerTime
		}
		if answer, err := askOne(server, question, within); err == nil {
			return answer
		}
	}
	return dnsFailure(question)
}

func askOne(server netip.AddrPort, question []byte, within time.Duration) ([]byte, error) {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(server))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(within)); err != nil {
		return nil, err
	}
	if _, err := c.Write(question); err != nil {
		return nil, err
	}
	answer := make([]byte, largest)
	for {
		n, err := c.Read(answer)
		if err != nil {
			return nil, err
		}
		if n >= headerLength && bytes.Equal(answer[:2], question[:2]) {
			return answer[:n], nil
		}
	}
}

// headerLength is that of a DNS message (RFC 1035, 4.1.1).
const headerLength = 12

// dnsFailure answers a question with SERVFAIL.
func dnsFailure(question []byte) []byte {
	const response, recursionAvailable, servfail = 0x80, 0x80, 2
	answer := bytes.Clone(question)
	answer[2] |= response
	answer[3] = recursionAvailable | servfail
	return answer
}

func (f *dnsForwarder) answerConnections() {
	room := make(chan struct{}, maxConnections)
	for {
		room <- struct{}{} // further ones wait in the kernel
		c, err := f.tcp.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // such as EMFILE, which may pass
			wait.For(calmDown)
			<-room
			continue
		}
		go func() {
			defer func() { <-room }()
			defer c.Close()
			f.connect(c)
		}()
	}
}

// connect connects a program with the first name server that takes connections.
func (f *dnsForwarder) connect(program *net.TCPConn) {
	for _, server := range f.servers() {
		c, err := net.DialTimeout("tcp", server.String(), nextTime)
		if err != nil {
			continue
		}
		defer c.Close()
		end := time.Now().Add(connectionTime)
		if errors.Join(program.SetDeadline(end), c.SetDeadline(end)) != nil {
			return
		}
		go func() {
			_, _ = io.Copy(c, program)
			_ = c.(*net.TCPConn).CloseWrite()
		}()
		_, _ = io.Copy(program, c)
		return
	}
}
