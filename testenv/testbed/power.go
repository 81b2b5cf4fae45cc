package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/testenv/host"
)

// Only the process that owns a bed can kill and boot its hosts, so `testbed power` asks that process: one request and
// one reply per connection, both in JSON.

const (
	// askWithin bounds how long the owner waits for a request to be sent, because others wait behind it.
	askWithin = 10 * time.Second
	// switchWithin bounds a request. It only detects a boot that hangs.
	switchWithin = 3 * time.Minute
)

type powerRequest struct {
	On    bool
	Hosts []string
}

// powerReply is an error, or empty.
type powerReply struct{ Kind, Error, Next string }

// outlet is a host that can be switched.
type outlet struct {
	host *host.Host
	boot func(context.Context) error // boots the host and starts what belongs on it

	reboots bool // the host boots again when it has shut itself down
	isOff   bool // somebody has cut its power, or its last boot has failed
}

// power switches hosts of another process's bed, and returns when they are off or have booted.
func power(ctx context.Context, args []string) error {
	if len(args) < 3 {
		return errs.New(errs.Invalid, "power needs a bed, off or on, and at least one host").WithNext("testbed power try off alpha")
	}
	bed, state, hosts := args[0], args[1], args[2:]
	if state != "off" && state != "on" {
		return errs.New(errs.Invalid, "%q is neither off nor on", state).WithNext("give the bed first: testbed power BED off|on HOST…")
	}
	conn, err := host.DialOwner(ctx, bed)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var reply powerReply
	if err = json.NewEncoder(conn).Encode(powerRequest{On: state == "on", Hosts: hosts}); err == nil {
		err = json.NewDecoder(conn).Decode(&reply)
	}
	if err != nil {
		return errs.New(errs.Unavailable, "bed %s has not answered, but may still switch the hosts: %w", bed, errors.Join(ctx.Err(), err)).
			WithNext("see which hosts are off: testbed list")
	}
	if reply.Error != "" {
		return errs.New(errs.KindNamed(reply.Kind), "%s", reply.Error).WithNext("%s", reply.Next)
	}
	return nil
}

// keepOpen prints ready, and then serves `testbed power` until ctx ends. It serves one request at a time, because a
// host cannot be killed while it boots. Nothing is being switched when it returns, so the caller can close the bed.
func keepOpen(ctx context.Context, bed *host.Bed, outlets []outlet, ready string) error {
	l, err := bed.ListenAsOwner()
	if err != nil {
		return err
	}
	defer l.Close()
	var switching sync.Mutex
	var firmware sync.WaitGroup
	defer firmware.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// This must be the context that is checked below: its parent's end could close the listener before this one is done.
	defer context.AfterFunc(ctx, func() { l.Close() })()
	firmware.Go(func() {
		for wait.Sleep(ctx, 200*time.Millisecond) {
			switching.Lock()
			reboot(ctx, outlets)
			switching.Unlock()
		}
	})
	fmt.Print(ready)
	for {
		conn, err := l.Accept()
		if err == nil {
			switching.Lock()
			servePower(ctx, conn, outlets)
			switching.Unlock()
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		default:
			return errs.New(errs.Failed, "accept requests for bed %s: %w", bed.ID, err)
		}
	}
}

// reboot boots the hosts that have shut themselves down.
func reboot(ctx context.Context, outlets []outlet) {
	request := powerRequest{On: true}
	for _, o := range outlets {
		if o.reboots && !o.isOff && !o.host.Up() {
			request.Hosts = append(request.Hosts, o.host.Name)
		}
	}
	if err := switchAll(ctx, outlets, request); err != nil && ctx.Err() == nil {
		say("a host stays off: " + err.Error())
	}
}

// servePower answers one request and closes the connection.
func servePower(ctx context.Context, conn net.Conn, outlets []outlet) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var request powerRequest
	err := conn.SetReadDeadline(time.Now().Add(askWithin))
	if err == nil {
		err = json.NewDecoder(conn).Decode(&request)
	}
	if err == nil {
		err = switchAll(ctx, outlets, request)
	}
	var reply powerReply
	if err != nil {
		reply = powerReply{Kind: errs.KindOf(err).String(), Error: err.Error(), Next: errs.NextOf(err)}
	}
	_ = json.NewEncoder(conn).Encode(reply) // the asker may have left
}

// switchAll switches the requested hosts at the same time. It switches none if one is unknown.
func switchAll(ctx context.Context, outlets []outlet, request powerRequest) error {
	var names []string
	for _, o := range outlets {
		names = append(names, o.host.Name)
	}
	for _, name := range request.Hosts {
		if !slices.Contains(names, name) {
			return errs.New(errs.NotFound, "the bed has no host %q, so nothing was switched", name).WithNext("it has: %s", strings.Join(names, ", "))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, switchWithin)
	defer cancel()
	failed := make([]error, len(outlets))
	var all sync.WaitGroup
	for i, o := range outlets {
		if slices.Contains(request.Hosts, o.host.Name) {
			all.Go(func() {
				failed[i] = o.set(ctx, request.On)
				outlets[i].isOff = !request.On || failed[i] != nil
			})
		}
	}
	all.Wait()
	return errors.Join(failed...)
}

// set switches the host, unless it is in that state. A host that fails to come on is left off, so that the next attempt
// starts afresh.
func (o outlet) set(ctx context.Context, on bool) error {
	if on && o.host.Up() {
		return nil
	}
	// Also before a boot: a host that has shut itself down still has its cgroup and its link.
	if err := o.host.Kill(ctx); err != nil || !on {
		return err
	}
	if err := o.boot(ctx); err != nil {
		return errors.Join(err, o.host.Kill(ctx))
	}
	return nil
}
