package engine_test

import (
	"errors"
	"os"
	"testing"

	"drover/engine"
	"drover/engine/criu"
	"drover/internal/model/migration"
)

func TestATreeThatFaultsAllTheTimeFailsAtMostOneDump(t *testing.T) {
	onHost(t, func() {
		g := &ground{e: criu.New(criu.Config{Injector: startInjector})}
		s := g.start(t, signalsEnv+"=faults")
		failed := 0
		for range 20 {
			images, err := os.Open(t.TempDir())
			must(t, err)
			defer images.Close()
			h, err := g.e.Dump(t.Context(), engine.DumpRequest{Tree: s.tree, Options: s.Options(), Images: images, FinalState: migration.Running, Lazy: true})
			if errors.Is(err, engine.ErrMoment) {
				failed++
				continue
			}
			must(t, err)
			_, err = h.Commit(t.Context())
			must(t, err)
		}
		if t.Logf("%d dumps have failed", failed); failed > 1 {
			t.Fail()
		}
		s.Verify(t)
	})
}
