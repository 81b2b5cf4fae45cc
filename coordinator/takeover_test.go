package coordinator

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func (h *fakeWorker) Remains(context.Context, string) (workerapi.Remains, error) {
	return call(h, "Remains", func() (workerapi.Remains, error) {
		survey := workerapi.Survey{Workloads: h.statuses(), Points: h.keptPoints(), Sources: map[string]string{}}
		for name, points := range h.points.kept {
			for _, p := range points {
				survey.Sources[name] = p.Source
			}
		}
		return workerapi.Remains{Survey: survey}, nil
	})
}

func (*fakeWorker) PointSpec(_ context.Context, name string, _ keyring.Secret) (workload.Spec, error) {
	return workload.Spec{Name: name}, nil
}

func (h *fakeWorker) StoreBackup(context.Context, workerapi.BackupPiece) (string, error) {
	return call(h, "StoreBackup", func() (string, error) { return "/backups/test", h.points.broken })
}

// plant gives a host a running tree that no record has ordered.
func (h *fakeWorker) plant(name string, epoch migration.Epoch) workload.Spec {
	h.world.mu.Lock()
	defer h.world.mu.Unlock()
	spec := workload.Spec{Name: name, Kind: workload.Run, Command: []string{"sleep", "1"}}
	h.trees[name] = &fakeTree{spec: spec, epoch: epoch, state: workload.Running}
	return spec
}

func (c *cluster) awaitClusterReason(code string, has bool) {
	c.t.Helper()
	c.waitFor("the status changes in "+code, func() bool {
		return slices.Contains(codes(must(c.any().Cluster(c.t.Context()))(c.t).Reasons), code) == has
	})
}

func TestAnUnknownTreeIsTakenOverOnlyOnPurposeAndWhenAllHostsAreHeard(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta, ctx := c.addHost("alpha"), c.addHost("beta"), t.Context()
		spec, admin := alpha.plant("cache", 2), c.any()
		c.awaitClusterReason(reason.TreesUnknown, true)
		for range 3 { // each try used to raise the epoch, until it met the tree's
			_, err := c.any().Run(ctx, api.RunRequest{Spec: spec, Host: "alpha"})
			wantKind(t, "run", err, errs.Conflict)
		}
		_, err := admin.TakeOver(ctx, "cache", api.TakeOverRequest{Off: []string{"beta"}, Reason: "it answers"})
		wantKind(t, "a host that is not off", err, errs.Refused)
		c.setQuiet(beta, true)
		c.awaitClusterReason(reason.HostSilent, true)
		_, err = admin.TakeOver(ctx, "cache", api.TakeOverRequest{})
		wantKind(t, "a silent host", err, errs.Refused)
		c.setQuiet(beta, false)
		c.awaitClusterReason(reason.HostSilent, false)

		must(admin.TakeOver(ctx, "cache", api.TakeOverRequest{DryRun: true}))(t)
		if left := must(admin.Unknown(ctx))(t); len(left) != 1 || left[0].Host != "alpha" {
			t.Fatalf("after a dry run, unknown are %+v", left)
		}
		for _, again := range []bool{false, true} {
			if done := must(admin.TakeOver(ctx, "cache", api.TakeOverRequest{}))(t); done.Host != "alpha" || done.Already != again {
				t.Errorf("taken over as %+v", done)
			}
		}
		if w := must(c.any().Workload(ctx, "cache"))(t); w.Epoch != 2 || w.Status.State != workload.Running || !w.Spec.Equal(spec) {
			t.Errorf("it is %+v", w)
		}
		c.awaitClusterReason(reason.TreesUnknown, false)
	})
}

func TestARecordThatIsBehindItsHostsRecoversNothing(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		gamma := c.addHost("gamma")
		gamma.plant("redis", 2)
		c.awaitClusterReason(reason.RecordBehind, true)
		c.burns(alpha)
		_, err := c.recover(off)
		wantKind(t, "recover", err, errs.Conflict)
		c.world.mu.Lock()
		gamma.trees["redis"].state = workload.Exited // its files are still the newest
		c.world.mu.Unlock()
		_, err = c.recover(off)
		wantKind(t, "recover after that tree's end", err, errs.Conflict)
		if w := c.redisNow(); w.Epoch != 1 {
			t.Errorf("it has %s", w.Epoch)
		}
	})
}

func TestAClusterTakesTheRecoveryKeyOfItsFounder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		cfg := c.halt("c1")[0]
		cfg.RecoveryKey = must(recoverykey.New())(t).Public()
		c.start(cfg)
		c.waitFor("the status names the key", func() bool {
			st, err := c.any().Cluster(t.Context())
			return err == nil && st.RecoveryKey == cfg.RecoveryKey
		})
	})
}

func TestScheduledBackupsFollowANewHostAndSayWhenTheyFail(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, ctx := c.addHost("alpha"), t.Context()
		admin, hourly := c.any(), api.BackupSchedule{Every: time.Hour}
		_, err := admin.ScheduleBackups(ctx, hourly)
		wantKind(t, "no recovery key", err, errs.Refused)
		if err := admin.SetRecoveryKey(ctx, api.RecoveryKeyRequest{Key: must(recoverykey.New())(t).Public()}); err != nil {
			t.Fatal(err)
		}
		first := must(admin.ScheduleBackups(ctx, hourly))(t).Stored[0]
		breaks := func(err error) {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			alpha.points.broken = err
		}
		breaks(errs.New(errs.Failed, "the disk is full"))
		c.addHost("beta")
		c.awaitClusterReason(reason.BackupFailed, true)
		breaks(nil)
		time.Sleep(time.Minute) //nolint:forbidigo // until the retry, in a bubble's time
		c.awaitClusterReason(reason.BackupFailed, false)
		if now := must(c.any().Cluster(ctx))(t).Backups.Stored[0]; !now.Time.After(first.Time) {
			t.Errorf("the newest backup is still %+v", now)
		}
	})
}

func TestScheduledBackupsOutlastTheRemovalOfAllTheirHosts(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		admin, ctx := c.any(), t.Context()
		if err := admin.SetRecoveryKey(ctx, api.RecoveryKeyRequest{Key: must(recoverykey.New())(t).Public()}); err != nil {
			t.Fatal(err)
		}
		old := must(admin.ScheduleBackups(ctx, api.BackupSchedule{Every: time.Hour}))(t).To[0]
		for _, next := range []string{"beta", "gamma"} {
			c.addHost(next)
			must(c.any().RemoveHost(ctx, old, api.RemoveHostOptions{}))(t)
			c.waitFor(next+" has a backup", func() bool {
				stored := must(c.any().Cluster(ctx))(t).Backups.Stored
				return len(stored) == 1 && stored[0].Host == next
			})
			old = next
		}
		c.awaitClusterReason(reason.BackupFailed, true)
		must(admin.ScheduleBackups(ctx, api.BackupSchedule{Every: time.Hour, To: []string{"gamma"}}))(t)
		c.awaitClusterReason(reason.BackupFailed, false)
	})
}

func TestAWorkloadThatIsTakenOverFromItsPointsHasNotGoneDownWithAHostThatAnswers(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		c.world.mu.Lock()
		beta.points.kept = map[string][]workerapi.Point{"redis": {{Workload: "redis", Epoch: 3, Source: "alpha", Time: time.Now(), Dir: "/points/redis"}}}
		c.world.mu.Unlock()
		admin := c.any()
		c.waitFor("its points are reported", func() bool { return len(must(admin.Unknown(t.Context()))(t)) > 0 })
		must(admin.TakeOver(t.Context(), "redis", api.TakeOverRequest{Reason: "fire"}))(t)
		c.waitFor("its host is said to lack it", func() bool { return strings.Contains(c.why(reason.WorkloadLost).Text, "alpha answers") })
		if next := c.why(reason.WorkloadLost).Command; !strings.HasPrefix(next, "drover recover redis") {
			t.Errorf("the advice is: %s", next)
		}
	})
}

func TestAPointWhoseKeyTheRecordLacksIsAnErrorUntilTheKeyIsLearnt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		_, beta := c.protected()
		c.keepRecoveryKeyApart()
		must(c.any().Stop(t.Context(), "redis", 0, 0))(t) // so that no further point comes
		encrypt := func(secret keyring.Secret) {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			beta.points.kept["redis"][0].KeyID = must(atrest.NewKey(secret))(t).ID()
		}
		later := keyring.NewSecret()
		encrypt(later)
		c.awaitHealth("error; " + reason.PointKeyMissing + " workload/redis")
		must(c.any().TakeOver(t.Context(), "redis", api.TakeOverRequest{Keys: later}))(t)
		c.awaitHealth("ok")
	})
}

func TestAProtectionBeginsBackupsUnlessTheyWereEnded(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx, admin := t.Context(), c.any()
		c.withHosts("alpha", "beta")
		if err := admin.SetRecoveryKey(ctx, api.RecoveryKeyRequest{Key: must(recoverykey.New())(t).Public()}); err != nil {
			t.Fatal(err)
		}
		c.run("redis", "alpha")
		c.protect(everyMinute())
		c.waitFor("both hosts have a backup", func() bool {
			backups := must(c.any().Cluster(ctx))(t).Backups
			return backups != nil && backups.Every == time.Hour && len(backups.Stored) == 2
		})
		must(admin.ScheduleBackups(ctx, api.BackupSchedule{}))(t)
		if backups := must(c.any().Cluster(ctx))(t).Backups; backups != nil {
			t.Errorf("after their end, the backups are %+v", backups)
		}
	})
}
