package kube

import (
	"bufio"
	"context"
	"encoding/json"
	"testing"
	"time"

	"drover/internal/wait"
	"drover/testenv/bench/sample"
	"drover/testenv/internal/fixture"
)

// BenchmarkService measures for how long the Service of one pod fails in a move, beyond the pause. A client on another
// node opens a connection every 20 ms, and gives it 200 ms to answer. The time is from the first failure to the last.
func BenchmarkService(b *testing.B) {
	const moves, ip = 9, "10.96.0.50"
	s := newStage(b, "", "gamma")
	s.start(b, owned("Deployment", "cache", 1, live, redisPod)+service("cache", ip, 6379), 1)
	answers := func() bool {
		ctx, cancel := context.WithTimeout(b.Context(), 200*time.Millisecond)
		defer cancel()
		conn, err := s.Workers[2].Dial(ctx, "tcp", ip+":6379")
		if err != nil {
			return false
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		got, _ := redis{conn, bufio.NewReader(conn)}.ask("PING")
		return got == "+PONG"
	}
	var pauses, beyond []int64
	for i := range moves {
		wait.Until(b.Context(), time.Second, answers)
		ctx, stop := context.WithCancel(b.Context())
		failed := make(chan time.Duration, 1)
		go func() {
			var first, last time.Time
			for wait.Sleep(ctx, 20*time.Millisecond) {
				if began := time.Now(); !answers() {
					if last = began; first.IsZero() {
						first = began
					}
				}
			}
			failed <- last.Sub(first)
		}()
		var pod struct {
			Pauses []time.Duration `json:"pauses_ns"`
		}
		said := s.sh(b, "kubectl drover migrate --json --to "+s.Workers[1-i%2].Name+" "+s.pod(b, "cache").Name)
		stop()
		fixture.Check(b, json.Unmarshal([]byte(said), &pod))
		pauses, beyond = append(pauses, pod.Pauses[0].Milliseconds()), append(beyond, (<-failed-pod.Pauses[0]).Milliseconds())
	}
	sample.Print("pause", "ms", pauses...)
	sample.Print("errors beyond the pause", "ms", beyond...)
}
