package main

import (
	"context"
	"errors"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gdamore/tcell/v2"
	"github.com/spf13/cobra"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/coordinator/overview"
	"drover/internal/errs"
)

var pageTop = page{
	use:   "top",
	short: "watch the fleet live in the terminal",
	long: `Shows problems, hosts, moves with their predicted and measured blackouts, plans with their expected end, and
workloads with the age of their restore points. It refreshes every second, fits 80 columns and changes nothing. It
survives a change of leader, and says when what it shows is out of date.

Keys: 1 to 7, tab, left and right choose a list. Up, down, j, k, page up, page down, home and end choose a row. Enter
explains the row and shows its details. / filters by name, escape goes back, q quits.

With --once or --json, or if the output is not a terminal, it prints the first 200 rows of each list once.`,
	example: `drover top --once`,
}

const (
	topRefresh      = time.Second
	topAnswerWithin = 5 * time.Second
)

func (a *app) cmdTop() *cobra.Command {
	var once bool
	cmd := a.command(pageTop, func(cmd *cobra.Command, _ []string) error {
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
		defer stop()
		cfg, err := client.LoadConfig(a.config, cmd.Flags())
		if err != nil {
			return err
		}
		feed := &topFeed{cfg: cfg}
		defer feed.close()
		first := feed.fetch(ctx, topRequest{})
		if first.err != nil {
			return first.err
		}
		if once || a.json || !a.terminal {
			return a.Show(overviewView(first.overview))
		}
		screen, err := tcell.NewScreen()
		if err == nil {
			err = screen.Init()
		}
		if err != nil {
			return errs.New(errs.Failed, "use the terminal: %w", err).WithNext("set TERM, or use drover top --once")
		}
		defer screen.Fini()
		runTop(ctx, screen, feed, &topModel{overview: first.overview})
		return nil
	})
	cmd.Flags().BoolVar(&once, "once", false, "print once and exit")
	return cmd
}

// runTop draws until the user quits. Requests run in the background, one at a time, so keys never wait for the cluster.
func runTop(ctx context.Context, screen tcell.Screen, feed *topFeed, m *topModel) {
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events, answers := make(chan tcell.Event), make(chan topAnswer, 1)
	work.Go(func() { screen.ChannelEvents(events, ctx.Done()) })
	tick := time.NewTicker(topRefresh)
	defer tick.Stop()
	asked, busy, due := m.request(), false, false
	for {
		drawTop(screen, m.render(screen.Size()))
		if want := m.request(); !busy && (due || want != asked) {
			asked, busy, due = want, true, false
			work.Go(func() { answers <- feed.fetch(ctx, want) })
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			due = true
		case answer := <-answers:
			busy = false
			m.update(asked, answer)
		case event := <-events:
			switch event := event.(type) {
			case nil, *tcell.EventError: // the terminal is gone
				return
			case *tcell.EventResize:
				screen.Sync()
			case *tcell.EventKey:
				if m.press(event) {
					return
				}
			}
		}
	}
}

func drawTop(screen tcell.Screen, lines []topLine) {
	screen.Clear()
	for y, line := range lines {
		style := tcell.StyleDefault.Bold(line.bold).Reverse(line.selected)
		colors := []tcell.Color{tcell.ColorDefault, tcell.ColorOlive, tcell.ColorMaroon}
		screen.PutStrStyled(0, y, line.text, style.Foreground(colors[line.severity.Rank()]))
	}
	screen.Show()
}

// topRequest is what the screen needs from the cluster.
type topRequest struct {
	query  api.OverviewQuery
	detail api.Subject
}

type topAnswer struct {
	overview api.Overview
	detail   string
	err      error
}

// topFeed asks the cluster, and connects again after a failure.
type topFeed struct {
	cfg     configs.Client
	cluster *client.Client
}

func (f *topFeed) close() {
	if f.cluster != nil {
		f.cluster.Close()
		f.cluster = nil
	}
}

func (f *topFeed) fetch(ctx context.Context, req topRequest) (answer topAnswer) {
	if f.cluster == nil {
		var alone *client.NoLeaderError
		c, err := client.Dial(ctx, f.cfg)
		if errors.As(err, &alone) {
			var text strings.Builder
			render.ExplainLeaderless(alone.Status).WriteText(&text)
			return topAnswer{overview: overview.Leaderless(alone.Status, time.Now()), detail: text.String()}
		} else if err != nil {
			return topAnswer{err: err}
		}
		f.cluster, f.cfg.Coordinators = c, c.Finder.Addresses()
	}
	ctx, cancel := context.WithTimeout(ctx, topAnswerWithin)
	defer cancel()
	answer.overview, answer.err = f.cluster.Overview(ctx, req.query)
	if answer.err != nil || answer.overview.Cluster.Leader == "" { // another coordinator may know a leader
		f.close()
	} else if req.detail.Name != "" {
		answer.detail = topDetail(ctx, f.cluster, req.detail)
	}
	return answer
}

// topDetail returns the output of explain and show for an object.
func topDetail(ctx context.Context, c api.Coordinator, of api.Subject) string {
	e, err := c.Explain(ctx, of.String())
	if err != nil {
		return err.Error()
	}
	var text strings.Builder
	render.Explanation(e).WriteText(&text)
	text.WriteString("\n")
	switch of.Kind {
	case api.KindHost: // show would fetch all hosts, which is too much for every second
		if o, err := c.Overview(ctx, api.OverviewQuery{Host: of.Name}); err == nil {
			writeTopTables(&text, topHosts(&o), topWorkloads(&o), topMoves(&o))
		}
	case api.KindMaintenance:
		all, _ := c.Maintenances(ctx) // without them, the explanation stands alone
		if m, err := api.FindMaintenance(all, of.Name); err == nil {
			render.Maintenance(m).WriteText(&text)
		}
	default:
		if v, err := find(ctx, c, of.String()); err == nil {
			v.WriteText(&text)
		}
	}
	return text.String()
}
