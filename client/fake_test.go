package client_test

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/transfer/link"
	"drover/transfer/link/linkserver"
)

// fakeCluster is two scripted coordinators behind real links. Its configuration names only the first.
type fakeCluster struct {
	api.Coordinator
	config     client.Config
	members    []api.CoordinatorState
	stop       []func() // one for each member
	dir        string
	electing   atomic.Int32 // how many more questions for the leader find none
	stallWatch atomic.Bool  // the next watch gets no further than the copy
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err) //nolint:forbidigo // an example has no testing.T
	}
}

func startCluster() *fakeCluster {
	f := &fakeCluster{dir: must(os.MkdirTemp("", "client"))}
	ca, key := must(pki.NewAuthority()), must(pki.NewKey())
	for _, name := range []string{"ceres", "vesta"} {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		f.members = append(f.members, api.CoordinatorState{Name: name, Address: l.Addr().String()})
		f.stop = append(f.stop, f.serve(l, must(ca.NewIdentity(pki.Coordinator(name), time.Hour)), key.PublicKey()))
	}
	f.config = client.Config{Coordinators: []string{f.members[0].Address}, Authority: pki.Format(ca.PublicKey()), Identity: filepath.Join(f.dir, "key")}
	check(os.WriteFile(f.config.Identity, must(key.PEM()), 0o600))
	return f
}

func (f *fakeCluster) serve(l net.Listener, id *pki.Identity, operator ssh.PublicKey) (stop func()) {
	server := linkserver.NewServer(id, linkserver.Options{Keys: func(k ssh.PublicKey) (pki.Principal, bool) {
		return pki.Principal{Role: pki.RoleOperator, Name: "me", Level: pki.LevelAdmin}, pki.SameKey(k, operator)
	}})
	calls := server.Listener(link.ChannelAPI, func(pki.Principal) bool { return true })
	h := &http.Server{Handler: api.NewHandler(f, func(context.Context, api.Need) error { return nil }), ConnContext: link.ConnContext}
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(ctx, l) })
	serving.Go(func() { _ = h.Serve(calls) })
	return func() {
		cancel()
		_ = h.Close()
		serving.Wait()
	}
}

func (f *fakeCluster) close() {
	for _, stop := range f.stop {
		stop()
	}
	os.RemoveAll(f.dir)
}

func (f *fakeCluster) Cluster(context.Context) (api.ClusterStatus, error) {
	if f.electing.Add(-1) >= 0 {
		return api.ClusterStatus{Coordinators: f.members}, nil
	}
	return api.ClusterStatus{Leader: "somebody", Coordinators: f.members}, nil
}

func (f *fakeCluster) Migrate(_ context.Context, req api.MigrateRequest) (m api.Migration, err error) {
	if req.Workload != "web" {
		return m, errs.New(errs.NotFound, "no workload is called %q", req.Workload)
	}
	m.ID = "web-1"
	return m, nil
}

func (f *fakeCluster) WatchMigration(ctx context.Context, _ migration.ID, send func(api.Migration) error) error {
	var m api.Migration
	for _, m.Phase = range []migration.Phase{migration.Copying, migration.Frozen, migration.Done} {
		if err := send(m); err != nil {
			return err
		}
		if f.stallWatch.Swap(false) {
			<-ctx.Done()
			return ctx.Err()
		}
	}
	return nil
}
