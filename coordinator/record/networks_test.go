package record

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/testenv/testseed/property"
)

var inner = routes.Network{Name: "inner", Range: netip.MustParsePrefix("10.88.0.0/16"), MTU: 1450}

func networked(t testing.TB) *book {
	t.Helper()
	return newBook(t).do(Format{To: protocol.Current}).join("a", "b", "c").do(NetworkAdd{inner})
}

func inNetwork(name string, n int, publish ...workload.Port) workload.Spec {
	s := spec(name).At(netip.AddrFrom4([4]byte{10, 88, byte(n >> 8), byte(n)}))
	s.Network, s.Publish = inner.Name, publish
	return s
}

func tunnelAt(n int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}), 7203)
}

func TestAnAddressAndAPortBelongToOneWorkloadUntilItIsRemoved(t *testing.T) {
	web := workload.Port{Host: 80, Inside: 8080}
	b := networked(t).do(WorkloadAdd{Spec: inNetwork("w", 1, web), Owner: "a"}, WorkloadExited{Name: "w", Epoch: 1})
	macvlan := spec("v")
	macvlan.Address = "10.88.0.2/16"
	for name, c := range map[string]Change{
		"its address":              WorkloadAdd{Spec: inNetwork("v", 1), Owner: "b"},
		"its port":                 WorkloadAdd{Spec: inNetwork("v", 2, workload.Port{Host: 80, Inside: 1}), Owner: "b"},
		"a port of the cluster":    WorkloadAdd{Spec: inNetwork("v", 2, workload.Port{Host: 7202, Inside: 1}), Owner: "b"},
		"the range, for a macvlan": WorkloadAdd{Spec: macvlan, Owner: "b"},
		"a part of the range":      NetworkAdd{routes.Network{Name: "other", Range: netip.MustParsePrefix("10.88.9.0/24"), MTU: 1450}},
		"the network":              NetworkRemove{Name: inner.Name},
	} {
		if err := b.try(c); errs.KindOf(err) != errs.Conflict || err == nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	web.UDP = true
	b.do(WorkloadAdd{Spec: inNetwork("v", 2, web), Owner: "b"}, WorkloadRemove{Name: "w", Epoch: 1}, WorkloadUpdate{Epoch: 1, Spec: inNetwork("v", 1, web)})
}

func TestAHostKeepsItsNumber(t *testing.T) {
	b := networked(t).do(
		HostTunnel{"a", routes.Member{Number: 7, Tunnel: tunnelAt(1)}}, // from a record that was lost
		HostTunnel{"b", routes.Member{Number: 7, Tunnel: tunnelAt(2)}},
		HostTunnel{"a", routes.Member{Number: 9, Tunnel: tunnelAt(3)}})
	if a, other := b.Hosts["a"].Tunnel, b.Hosts["b"].Tunnel; a != (routes.Member{Number: 7, Tunnel: tunnelAt(3)}) || other.Number != 1 {
		t.Errorf("a is %+v, and b %+v", a, other)
	}
}

func TestAHostThatFollowsTheUpdatesHasTheRecordsRoutes(t *testing.T) {
	property.Check(t, func(rt *rapid.T) {
		b, view := networked(t), routes.View{}
		name, host := rapid.SampledFrom([]string{"u", "v", "w"}), rapid.SampledFrom([]string{"a", "b", "c"})
		n := rapid.IntRange(1, 4)
		onWorkload := func(change func(Workload) Change) func(*rapid.T) {
			return func(rt *rapid.T) {
				if w, ok := b.Workloads[name.Draw(rt, "workload")]; ok {
					_ = b.try(change(w)) // many are refused
				}
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"add": func(rt *rapid.T) {
				_ = b.try(WorkloadAdd{Spec: inNetwork(name.Draw(rt, "name"), n.Draw(rt, "n")), Owner: host.Draw(rt, "host")})
			},
			"tunnel": func(rt *rapid.T) {
				_ = b.try(HostTunnel{host.Draw(rt, "host"), routes.Member{Tunnel: tunnelAt(n.Draw(rt, "n"))}})
			},
			"lose":   func(rt *rapid.T) { _ = b.try(HostRemove{Name: host.Draw(rt, "host"), Off: true}) },
			"end":    onWorkload(func(w Workload) Change { return WorkloadExited{Name: w.Name, Epoch: w.Epoch} }),
			"remove": onWorkload(func(w Workload) Change { return WorkloadRemove{Name: w.Name, Epoch: w.Epoch} }),
			"raise":  onWorkload(func(w Workload) Change { return WorkloadRaise{Name: w.Name, Epoch: w.Epoch, Owner: "c"} }),
			"update": onWorkload(func(w Workload) Change {
				return WorkloadUpdate{Epoch: w.Epoch, Spec: inNetwork(w.Name, 3, workload.Port{Host: 80, Inside: 80})}
			}),
			"restart": func(rt *rapid.T) {
				var snapshot bytes.Buffer
				err := b.Save(&snapshot)
				if err == nil {
					b.State, err = Load(&snapshot)
				}
				if err != nil {
					rt.Fatal(err)
				}
			},
			"beat": func(rt *rapid.T) {
				if u := b.RoutesSince(view.Version); u != nil {
					var sent routes.Update
					if text, _ := json.Marshal(u); json.Unmarshal(text, &sent) != nil || !sent.Follows(view.Version) {
						rt.Fatalf("at %v, a host cannot take %s", view.Version, text)
					}
					view.Apply(sent)
				}
				got, _ := json.Marshal(view)
				if want, _ := json.Marshal(b.RoutesSince(routes.Version{}).View); !bytes.Equal(got, want) {
					rt.Fatalf("the host has %s\nand the record %s", got, want)
				}
			},
		})
	})
}

func TestADeposedLeaderTakesNoRoutesBack(t *testing.T) {
	b := networked(t)
	deposed := b.Clone()
	b.do(WorkloadAdd{Spec: inNetwork("w", 1), Owner: "a"})
	if have := b.RoutesVersion(); deposed.RoutesSince(have) != nil || deposed.RoutesSince(routes.Version{}).Follows(have) {
		t.Error("older routes would replace newer ones")
	}
}

// BenchmarkOneRouteReachesAllHosts is the leader's work for one move, with ten workloads a host.
func BenchmarkOneRouteReachesAllHosts(b *testing.B) {
	for _, hosts := range []int{100, 1000} {
		b.Run(fmt.Sprint(hosts, " hosts"), func(b *testing.B) {
			s := networked(b).State
			for i := range 10 * hosts {
				s.put(Workload{Name: fmt.Sprint("w", i), Spec: inNetwork(fmt.Sprint("w", i), i+1), Owner: fmt.Sprint("h", i%hosts)})
			}
			for w := s.Workloads["w0"]; b.Loop(); {
				have := s.RoutesVersion()
				w.Epoch++
				s.put(w)
				for range hosts {
					if len(s.RoutesSince(have).Routes) != 1 {
						b.Fatal("a host gets more than the change")
					}
				}
			}
		})
	}
}
