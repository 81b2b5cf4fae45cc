package client_test

import (
	"context"
	"fmt"

	"drover/client"
	"drover/coordinator/api"
)

// This moves a workload and follows the move to its end.
func Example() {
	cluster := startCluster()
	defer cluster.close()
	cfg := cluster.config // a program gets it from client.LoadConfig("", nil)

	ctx := context.Background()
	c, err := client.Dial(ctx, cfg)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	for _, name := range []string{"web", "wbe"} {
		m, err := c.Migrate(ctx, api.MigrateRequest{Workload: name, To: "beta"})
		if err == nil {
			err = c.WatchMigration(ctx, m.ID, func(m api.Migration) error {
				fmt.Println(name, m.Phase)
				return nil
			})
		}
		if err != nil {
			fmt.Printf("%s: %v\n", client.KindOf(err), err)
		}
	}
	// Output:
	// web COPYING
	// web FROZEN
	// web DONE
	// not-found: no workload is called "wbe"
}
