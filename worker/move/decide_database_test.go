package move

import (
	"testing"
	"time"

	"drover/engine/track"
	workerapi "drover/worker/api"
)

// databaseRounds are measured rounds of a PostgreSQL with 1 GiB of buffers, beside its clients on two CPUs. The link
// carries 10 Gbit/s. scanning and filesPaced are estimated. Such moves pause it for half a second to a second.
func databaseRounds() (all []RoundCost) {
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	for i, r := range []struct {
		emitted, wire               uint64
		took, paced, scanning       int
		files                       int64
		filesTook, scan, filesPaced int
	}{
		{239435, 300, 121768, 39488, 4000, 1472, 77284, 5611, 62000},
		{181548, 188, 115666, 49167, 3000, 878, 62575, 4310, 52000},
		{160570, 190, 18100, 0, 2000, 1169, 12731, 3132, 0},
		{31939, 19, 2173, 0, 1000, 87, 671, 250, 0},
		{7543, 3, 896, 0, 600, 16, 170, 79, 0},
		{3764, 2, 848, 0, 680, 13, 117, 39, 0},
		{2374, 2, 820, 0, 600, 13, 155, 88, 0},
	} {
		stats := track.RoundStats{Emitted: r.emitted, Shared: 265_000, Processes: 15, Mappings: 2736}
		round := RoundCost{
			Round: workerapi.Round{N: i + 1, Track: stats.RoundReport, PagesSent: r.emitted, WireBytes: r.wire << 20, Took: ms(r.took)},
			Paced: ms(r.paced), Scanning: ms(r.scanning),
			Files: FilesCost{Sent: r.files << 20, Took: ms(r.filesTook), Look: ms(r.scan), Paced: ms(r.filesPaced)},
		}
		if i > 0 {
			round.Since = all[i-1].Took
		}
		all = append(all, round)
	}
	return all
}

func TestHashingSharedMemoryIsNotTakenForASlowLink(t *testing.T) {
	if p := predict(databaseRounds(), 275_000, watched); p.Blackout < 500*time.Millisecond || p.Blackout > time.Second {
		t.Errorf("predicted %+v", p)
	}
}

func TestYieldingWhileFilesAreSentIsNotTakenForASlowLink(t *testing.T) {
	if p := predict(databaseRounds()[:1], 275_000, watched); p.Rate < 20e6 {
		t.Errorf("the link is said to carry %.0f bytes a second", p.Rate)
	}
}

func TestSharedMemoryLengthensThePrediction(t *testing.T) {
	rounds := databaseRounds()
	small := predict(rounds, 275_000, watched)
	rounds[len(rounds)-1].Track.Shared *= 16
	if more := predict(rounds, 275_000, watched).Own - small.Own; more < time.Second {
		t.Errorf("15 GiB more to hash add only %s", more)
	}
}
