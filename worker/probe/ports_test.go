package probe

import (
	"testing"
	"time"

	workerapi "drover/worker/api"
)

func TestAProgramPassesWhenItListensAsBefore(t *testing.T) {
	tcp := func(ports ...int) (all []workerapi.Listener) {
		for _, p := range ports {
			all = append(all, workerapi.Listener{Proto: "tcp", Port: p})
		}
		return all
	}
	for _, c := range []struct {
		name     string
		had, has []workerapi.Listener
		after    time.Duration // it passes; negative is never
	}{
		{"all its ports", tcp(80, 443), tcp(443, 80, 22), 0},
		{"by another family", tcp(80), []workerapi.Listener{{Proto: "tcp6", Port: 80}}, 0},
		{"by another transport", tcp(53), []workerapi.Listener{{Proto: "udp", Port: 53}}, -1},
		{"some of them", tcp(22, 6010), tcp(22), someFor},
		{"none of them", tcp(80), tcp(22), -1},
		{"without the port that the kernel had chosen", tcp(80, 45678), tcp(80), 0},
		{"its only port, which is high", tcp(50051), tcp(50051), 0},
		{"without that", tcp(50051), nil, livesFor},
		{"no ports", nil, nil, livesFor},
	} {
		ports, begin, after := NewPorts(c.had), time.Now(), time.Duration(-1)
		for d := time.Duration(0); d < time.Minute && after < 0; d += 100 * time.Millisecond {
			if ports.Lacks(c.has, begin.Add(d)) == "" {
				after = d
			}
		}
		if after != c.after {
			t.Errorf("%s: it passes after %s, want %s", c.name, after, c.after)
		}
	}
}
