package kubelab

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"drover/testenv/host"
)

const (
	databasePatience = 3 * time.Minute
	answerWithin     = 30 * time.Second // a node that has lost its power resets no connection
	connectWithin    = 250 * time.Millisecond
)

// postgres is a connection to the Database, in PostgreSQL's simple protocol.
type postgres struct {
	net.Conn
	in *bufio.Reader
}

func dialPostgres(ctx context.Context, from *host.Host) (*postgres, error) {
	dialling, cancel := context.WithTimeout(ctx, connectWithin)
	defer cancel()
	conn, err := from.Dial(dialling, "tcp", databaseIP+":5432")
	if err != nil {
		return nil, err
	}
	p := &postgres{conn, bufio.NewReader(conn)}
	if _, err := p.exchange(ctx, "", "\x00\x03\x00\x00user\x00postgres\x00\x00"); err != nil {
		conn.Close()
		return nil, err
	}
	return p, nil
}

// query returns the last row of a result that has one column, or "".
func (p *postgres) query(ctx context.Context, sql string) (string, error) {
	return p.exchange(ctx, "Q", sql+"\x00")
}

// exchange sends a message, and reads until the server is ready for the next. After an error the connection is useless.
func (p *postgres) exchange(ctx context.Context, kind, body string) (value string, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { p.Close() })
	defer stop()
	if _, err := p.Write(append(binary.BigEndian.AppendUint32([]byte(kind), uint32(4+len(body))), body...)); err != nil {
		return "", err
	}
	for head := make([]byte, 5); head[0] != 'Z'; {
		if _, err := io.ReadFull(p.in, head); err != nil {
			return "", err
		}
		message := make([]byte, binary.BigEndian.Uint32(head[1:])-4)
		if _, err := io.ReadFull(p.in, message); err != nil {
			return "", err
		}
		switch head[0] {
		case 'D':
			value = string(message[6:]) // after the number of columns and the length of the first
		case 'E':
			return "", fmt.Errorf("the server says: %s", bytes.ReplaceAll(message, []byte{0}, []byte{' '}))
		}
	}
	return value, nil
}
