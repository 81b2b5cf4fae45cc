package points_test

import "drover/worker/points"

func init() {
	points.NewSchedule = func(cfg points.ScheduleConfig) points.Schedule {
		return points.NewGuard(points.GuardConfig{Host: "alpha", Log: cfg.Log, Taker: cfg.Taker, Dial: cfg.Dial})
	}
}
