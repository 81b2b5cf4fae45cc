package points_test

import (
	"drover/worker/points"
	"drover/worker/protection"
)

func init() {
	points.NewSchedule = func(cfg points.ScheduleConfig) points.Schedule {
		return protection.NewGuard(protection.GuardConfig{Host: "alpha", Log: cfg.Log, Taker: cfg.Taker, Dial: cfg.Dial})
	}
}
