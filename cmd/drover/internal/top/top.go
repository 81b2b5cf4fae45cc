// Package top is the live screen of drover top: a model that does no input or output, the tables that it shows, and a
// feed that asks the cluster.
//
// Start with Run.
package top

import (
	"context"
	"sync"
	"time"

	"github.com/gdamore/tcell/v3"
	"github.com/gdamore/tcell/v3/color"

	"drover/coordinator/api"
)

const refresh = time.Second

// Run draws until the user quits. Requests run in the background, one at a time, so keys never wait for the cluster.
func Run(ctx context.Context, screen tcell.Screen, feed *Feed, first api.Overview) {
	m := &model{overview: first}
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan reply, 1)
	tick := time.NewTicker(refresh)
	defer tick.Stop()
	asked, busy, due := m.request(), false, false
	for {
		draw(screen, m.render(screen.Size()))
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
		case event := <-screen.EventQ():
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

func draw(screen tcell.Screen, lines []screenLine) {
	screen.Clear()
	for y, line := range lines {
		style := tcell.StyleDefault.Bold(line.bold).Reverse(line.selected)
		colors := []color.Color{color.Default, color.Olive, color.Maroon}
		screen.PutStrStyled(0, y, line.text, style.Foreground(colors[line.severity.Rank()]))
	}
	screen.Show()
}
