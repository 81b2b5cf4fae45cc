package move_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/engine/image"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

func TestARoundThatHoldsUpAGrantedFreezeIsLoggedWithItsStack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said bytes.Buffer
		p := newPair(t)
		p.log = slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelWarn}))
		p.restart("alpha")
		p.open()
		p.await(p.source, workerapi.StepReady)
		begun, ends := make(chan struct{}), make(chan struct{})
		p.world.Before("alpha:round", func() {
			select {
			case begun <- struct{}{}:
				<-ends
			case <-ends:
			}
		})
		p.tree.Write(image.Space{Kind: image.Process, ID: 1}, 1<<30, 150)
		<-begun
		if err := p.source.CutOver(t.Context(), id, at); err != nil {
			t.Fatal(err)
		}
		wait.For(15 * time.Second)
		close(ends)
		p.await(p.source, workerapi.StepStaged)
		for _, words := range []string{"a round has not ended since the freeze was granted", "fakehost.(*tracker).Round"} {
			if !strings.Contains(said.String(), words) {
				t.Errorf("the log lacks %q:\n%s", words, &said)
			}
		}
	})
}
