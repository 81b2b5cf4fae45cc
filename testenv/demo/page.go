package main

import (
	"context"
	"fmt"
	"net"
)

// openPage serves the cluster's page on this machine's loopback until ctx ends, and prints its address.
func (d *demo) openPage(ctx context.Context) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { l.Close() })
	if d.page, err = d.cluster.Page(ctx, l, "--control"); err != nil {
		return err
	}
	title("Watch the rest in a browser")
	fmt.Printf("$ drover web --control\n%s\n", d.page)
	return nil
}

// linger keeps the cluster and its page until ctx ends, if that was asked for.
func (d *demo) linger(ctx context.Context, keep bool) {
	if !keep {
		fmt.Println("\nThe page closes now. make demo DEMO=--keep keeps it open.")
		return
	}
	title("The cluster and its page stay until ctrl-C")
	fmt.Println(d.page)
	<-ctx.Done()
}
