package conns

import (
	"os"
	"testing"

	"drover/internal/linux/bpf"
)

const benchSockets = 10_000

func crowd(b *testing.B) {
	b.Helper()
	var all []int
	for _, p := range connect(b, "127.0.0.1", benchSockets/2) {
		all = append(all, p.server, p.client)
	}
	newEpoll(b, all...)
	must(b, Available())
}

func BenchmarkChoose(b *testing.B) {
	crowd(b)
	for b.Loop() {
		if c, err := Choose([]int{os.Getpid()}, nil); err != nil || c.Count() != benchSockets {
			b.Fatal(c.Count(), err)
		}
	}
}

func BenchmarkNotConnections(b *testing.B) {
	crowd(b)
	for b.Loop() {
		bpf.NamesNotConnections(os.Getpid())
	}
}
