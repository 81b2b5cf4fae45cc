package keeper

import (
	"errors"
	"os"
	"testing"

	"drover/engine"
	"drover/internal/model/migration"
)

// refusesOthers checks that clients other than the move m1 can do nothing to its dump.
func refusesOthers(t *testing.T, dir Dir) {
	t.Helper()
	for _, move := range []migration.ID{"", "m2"} {
		other, ctx := &Client{Dir: dir, Move: move}, t.Context()
		_, dump := other.Dump(ctx, engine.DumpRequest{Images: images(t)})
		_, freeze := other.Freezer().Dump(ctx, engine.DumpRequest{Images: images(t)})
		for what, err := range map[string]error{
			"undo": other.Undo(ctx, engine.Tree{}), "forget": other.Forget(ctx), "continue": other.Continue(ctx, engine.Tree{}, nil),
			"dump": dump, "freeze": freeze,
		} {
			if !errors.Is(err, engine.ErrBusy) {
				t.Errorf("%s for the move %q: %v", what, move, err)
			}
		}
	}
}

func TestOnlyItsMoveEndsADump(t *testing.T) {
	forgetsHolder := func(k *keeper) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.holder = ""
	}
	for name, change := range map[string]func(*keeper, *Client) error{
		"both ends know the holder":             func(*keeper, *Client) error { return nil },
		"only the keeper knows it":              func(_ *keeper, c *Client) error { return os.Remove(c.Dir.holder()) },
		"the keeper's release knows no holders": func(k *keeper, _ *Client) error { forgetsHolder(k); return nil },
		"neither did the worker that made the dump": func(k *keeper, c *Client) error {
			forgetsHolder(k)
			return errors.Join(os.Remove(c.Dir.holder()), c.ClaimDump())
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := &model{}
			k, c := serving(t, m)
			c.Move = "m1"
			if _, err := c.Dump(t.Context(), engine.DumpRequest{Images: images(t)}); err != nil {
				t.Fatal(err)
			}
			if err := change(k, c); err != nil {
				t.Fatal(err)
			}
			plain := &Client{Dir: c.Dir}
			if holder, _ := c.Holder(); holder != "" {
				refusesOthers(t, c.Dir)
			} else if err := plain.Undo(t.Context(), engine.Tree{}); !errors.Is(err, engine.ErrBusy) {
				t.Errorf("undo: %v", err)
			}
			if err := plain.Continue(t.Context(), engine.Tree{}, nil); !errors.Is(err, engine.ErrBusy) {
				t.Errorf("continue: %v", err)
			}
			if v := m.made()[0].decided(); v != migration.Undecided {
				t.Fatalf("another has ended the hold by %s", v)
			}
			restarted := &Client{Dir: c.Dir, Move: "m1"}
			if err := errors.Join(restarted.Undo(t.Context(), engine.Tree{}), restarted.Forget(t.Context())); err != nil {
				t.Fatal(err)
			}
			if _, err := plain.Dump(t.Context(), engine.DumpRequest{Images: images(t)}); err != nil {
				t.Errorf("a checkpoint after the rollback: %v", err)
			}
		})
	}
}

func TestADumpKeepsItsHolderWhenItsKeeperHasDied(t *testing.T) {
	c := &Client{Dir: Dir(t.TempDir()), Move: "m1"}
	dir := t.TempDir()
	if err := c.noteDump(dir); err != nil {
		t.Fatal(err)
	}
	refusesOthers(t, c.Dir)
	if c.Images() != dir {
		t.Errorf("the dump's images are now in %q", c.Images())
	}
	if err := errors.Join(c.Undo(t.Context(), engine.Tree{}), c.Forget(t.Context())); err != nil || c.Dumped() {
		t.Errorf("its holder cannot end it: %v", err)
	}
}

func TestAnybodyAbortsTheHoldOfATreeWithoutProcesses(t *testing.T) {
	m := &model{}
	_, c := serving(t, m) // its cgroup does not exist
	c.Move = "m1"
	if _, err := c.Dump(t.Context(), engine.DumpRequest{Images: images(t)}); err != nil {
		t.Fatal(err)
	}
	if err := (&Client{Dir: c.Dir}).AbortDead(t.Context()); err != nil || m.made()[0].decided() != migration.Abort {
		t.Errorf("the hold stays: %v", err)
	}
}
