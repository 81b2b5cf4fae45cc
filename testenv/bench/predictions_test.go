package bench

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"drover/testenv/bench/report"
)

var order = flag.Uint64("order", 1, "predictions: draws the order of the moves")

// BenchmarkPredictions moves the wide trees, the wide database and the headline's redis there and back between the same
// hosts, in a drawn order, and compares each pause with its prediction. A server has its load only while it moves.
func BenchmarkPredictions(b *testing.B) {
	machine(b)
	c := newHosts(b, "python")
	g, redis, db := &ground{Cluster: c}, theHeadline().Case, startWideDatabase(b, c)
	startDrover(b, g, "redis", redis)
	loads := map[string]func() (end func() error){
		"redis": func() func() error { return loadRedis(b, g, redis, droverAddress).stop },
		db.Name: func() func() error {
			work := db.Begin(b.Context(), lightClients, lightRate)
			return func() error { _, err := work.End(b.Context()); return err }
		},
	}
	names := []string{"redis", db.Name}
	for i, tree := range wideTrees {
		name := "wide-" + tree.name
		startWideTree(b, c, name, fmt.Sprint("10.77.0.", 60+i), tree.command)
		names, loads[name] = append(names, name), func() func() error { return func() error { return nil } }
	}
	names = slices.Repeat(names, 2)
	rand.New(rand.NewPCG(*order, 0)).Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	var off []float64
	worst, moved := 1.0, map[string]int{}
	for b.Loop() {
		for _, name := range names {
			end := loads[name]()
			time.Sleep(2 * time.Second) // for the load to settle
			moved[name]++
			m, err := c.Migrate(b.Context(), nil, name, c.Workers[moved[name]%2].Name, "--probation", probation)
			if err != nil {
				b.Fatal(err)
			}
			if err := end(); err != nil {
				b.Fatal(err)
			}
			part, _ := report.Run{Blackout: report.InMillis(m.Blackout), Predicted: report.InMillis(m.Downtime.Predicted)}.PredictionError()
			off, worst = append(off, math.Abs(part)), max(worst, 1+part, 1/(1+part))
			progress("%s: %s, predicted %s", name, m.Blackout.Round(time.Millisecond), m.Downtime.Predicted.Round(time.Millisecond))
		}
	}
	slices.Sort(off)
	b.ReportMetric(100*off[len(off)/2], "%-off")
	b.ReportMetric(worst, "×worst")
}
