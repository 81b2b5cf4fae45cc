package hooks

import (
	"context"

	"drover/engine/conns"
)

// Forecast lists the connections or the io_uring instances that a tree is likely to have at its freeze.
type Forecast struct {
	Of    conns.Topic
	List  []byte
	Built chan<- struct{} // the receiver closes it when their copies are built, or have failed
}

type forecastsKey struct{}

// WithForecasts returns a context with which a restore takes forecasts from a channel, while it waits for its images.
func WithForecasts(ctx context.Context, forecasts <-chan Forecast) context.Context {
	return context.WithValue(ctx, forecastsKey{}, forecasts)
}

// ForecastsOf returns the channel of WithForecasts, or nil.
func ForecastsOf(ctx context.Context) <-chan Forecast {
	forecasts, _ := ctx.Value(forecastsKey{}).(<-chan Forecast)
	return forecasts
}
