package pgload

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Count is a set of clients that count in a server's tables and remember what it acknowledged. After a broken
// connection, a client reconnects and continues from the server's last number.
type Count struct {
	server  *Server
	pace    time.Duration
	end     context.CancelFunc
	clients []*counting
	work    sync.WaitGroup
}

// counting is one client.
type counting struct {
	id   int
	mu   sync.Mutex
	conn *session
	told int // the last number that the server acknowledged
	// asked is the last number that it was asked to write. It is told or the next one, which the server has or has
	// not.
	asked  int
	marked int // told, when Mark was called
	back   int // the number that the server had gone back to when the client came back, else -1
	wrong  error
}

// tables are what is counted in: a row for each number, and the last one beside them. No index keeps a number from
// coming twice.
const tables = `create table numbers (client int, number int, padding text);
	create index by_number on numbers (client, number);
	create table latest (client int primary key, number int)`

// Count starts that many clients, each with one transaction per pace.
func (s *Server) Count(ctx context.Context, clients int, pace time.Duration) (*Count, error) {
	if err := s.answers(ctx); err != nil {
		return nil, err
	}
	if _, err := s.Query(ctx, tables); err != nil {
		return nil, err
	}
	begin := fmt.Sprintf("insert into latest select n, 0 from generate_series(0, %d) n", clients-1)
	if _, err := s.Query(ctx, begin); err != nil {
		return nil, err
	}
	ctx, end := context.WithCancel(ctx)
	c := &Count{server: s, pace: pace, end: end}
	for id := range clients {
		one := &counting{id: id, back: -1}
		c.clients = append(c.clients, one)
		c.work.Go(func() { c.run(ctx, one) })
	}
	return c, nil
}

// run counts until ctx ends, over as many connections as it takes.
func (c *Count) run(ctx context.Context, one *counting) {
	tick := time.NewTicker(c.pace)
	defer tick.Stop()
	for {
		if one.come(ctx, c.server) == nil {
			for one.count() == nil {
				select {
				case <-tick.C:
				case <-ctx.Done():
					one.hangUp()
					return
				}
			}
		}
		one.hangUp()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// come connects, ends what is left of an earlier connection on the server, and learns which number is the last.
func (one *counting) come(ctx context.Context, s *Server) error {
	conn, err := s.Client.Dial(ctx, "tcp", s.Address+":5432")
	if err != nil {
		return err
	}
	name := "client " + strconv.Itoa(one.id)
	fresh, err := begin(conn, name)
	if err == nil {
		_, err = fresh.query(fmt.Sprintf(`select pg_terminate_backend(pid, 20000) from pg_stat_activity
			where application_name = '%s' and pid <> pg_backend_pid()`, name))
	}
	var has []string
	if err == nil {
		has, err = fresh.query(fmt.Sprintf("select number from latest where client = %d", one.id))
	}
	if err == nil && len(has) != 1 {
		err = errors.New("there is no such client")
	}
	if err != nil {
		conn.Close()
		return err
	}
	last, err := strconv.Atoi(has[0])
	one.mu.Lock()
	defer one.mu.Unlock()
	if last > one.asked {
		one.wrong = fmt.Errorf("the server has number %d, and was asked for no more than %d", last, one.asked)
	}
	if last < one.told && (one.back < 0 || last < one.back) {
		one.back = last
	}
	one.conn, one.told, one.asked = fresh, last, last
	return err
}

// count writes the next number, in a transaction over two tables.
func (one *counting) count() error {
	one.mu.Lock()
	one.asked = one.told + 1
	n, conn := one.asked, one.conn
	one.mu.Unlock()
	_, err := conn.query(fmt.Sprintf(`insert into numbers values (%[1]d, %[2]d, repeat('x', 50));
		update latest set number = %[2]d where client = %[1]d`, one.id, n))
	if err == nil {
		one.mu.Lock()
		defer one.mu.Unlock()
		one.told = n
	}
	return err
}

func (one *counting) hangUp() {
	one.mu.Lock()
	defer one.mu.Unlock()
	if one.conn != nil {
		one.conn.conn.Close()
	}
}

// Mark notes what has been acknowledged until now.
func (c *Count) Mark() {
	for _, one := range c.clients {
		one.mu.Lock()
		one.marked, one.back = one.told, -1
		one.mu.Unlock()
	}
}

// Verify waits for one more acknowledgement per client and then checks the server: it must have each acknowledged
// number once, and none that was never sent. If reclaimed is set, it may have lost those after Mark, and the clients
// reconnect first, because their connections are ahead of it.
func (c *Count) Verify(ctx context.Context, reclaimed bool) error {
	least := make([]int, len(c.clients))
	for i, one := range c.clients {
		if reclaimed {
			one.hangUp()
		}
		if err := one.goesOn(ctx); err != nil {
			return fmt.Errorf("client %d: %w", i, err)
		}
		one.mu.Lock()
		wrong := one.wrong
		if one.back >= 0 && (!reclaimed || one.back < one.marked) {
			wrong = fmt.Errorf("the server had gone back to number %d; before the move it had acknowledged %d", one.back, one.marked)
		}
		least[i] = one.told
		one.mu.Unlock()
		if wrong != nil {
			return fmt.Errorf("client %d: %w", i, wrong)
		}
	}
	return c.compare(ctx, c.server, least)
}

// Recovered checks a server that was started on the same files after the original died with its host. The clients must
// have stopped. If reclaimed is set, it may have lost what was acknowledged after Mark.
func (c *Count) Recovered(ctx context.Context, s *Server, reclaimed bool) error {
	if err := s.answers(ctx); err != nil {
		return err
	}
	least := make([]int, len(c.clients))
	for i, one := range c.clients {
		if least[i] = one.told; reclaimed {
			least[i] = min(one.marked, one.told)
		}
	}
	return c.compare(ctx, s, least)
}

// compare fails unless the server has for each client all numbers from 1 to one that is no less than that, once, and
// no more than the client has asked for.
func (c *Count) compare(ctx context.Context, s *Server, least []int) error {
	has, err := s.Query(ctx, `select latest.number, count(*), count(distinct numbers.number), min(numbers.number),
			max(numbers.number)
		from latest left join numbers using (client) group by client, latest.number order by client`)
	if err != nil {
		return err
	}
	lines := strings.Split(has, "\n")
	if len(lines) != len(c.clients) {
		return fmt.Errorf("the server knows of %d clients, not %d: %s", len(lines), len(c.clients), has)
	}
	for i, one := range c.clients {
		last, _, _ := strings.Cut(lines[i], "|")
		n, _ := strconv.Atoi(last) // 0 is too few
		one.mu.Lock()
		most := one.asked
		one.mu.Unlock()
		if want := fmt.Sprintf("%[1]d|%[1]d|%[1]d|1|%[1]d", n); lines[i] != want || n < least[i] || n > most {
			return fmt.Errorf("client %d was told of numbers 1 to %d and has asked for %d; the server has %s (%s)",
				i, least[i], most, lines[i], "the last, rows, different ones, from, to")
		}
	}
	return nil
}

// goesOn returns once a transaction is acknowledged that was begun after now.
func (one *counting) goesOn(ctx context.Context) error {
	told := func() (int, *session) {
		one.mu.Lock()
		defer one.mu.Unlock()
		return one.told, one.conn
	}
	before, conn := told()
	for {
		now, on := told()
		if on != conn { // it may have gone back
			before, conn = now, on
		}
		if conn != nil && now > before+1 {
			return nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("no transaction is acknowledged after number %d: %w", before, ctx.Err())
		}
	}
}

// Stop ends the clients.
func (c *Count) Stop() {
	c.end()
	for _, one := range c.clients {
		one.hangUp()
	}
	c.work.Wait()
}
