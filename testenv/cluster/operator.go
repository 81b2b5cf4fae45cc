package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"drover/configs"
)

// operatorDir holds root's client configuration and key on the coordinators' hosts. `drover cluster init` creates it on
// the first of them.
const operatorDir = "/root/.config/drover"

// equipOperator sets up `drover` on every coordinator's host, with the administrator's key and a configuration that
// lists all coordinators.
func (c *Cluster) equipOperator() error {
	first := c.Coordinators[0].Path(operatorDir)
	client, err := configs.LoadClient(filepath.Join(first, "client.yaml"), nil)
	if err != nil {
		return err
	}
	key, err := os.ReadFile(filepath.Join(first, "operator.key"))
	if err != nil {
		return err
	}
	client.Coordinators = nil
	for _, m := range c.Coordinators {
		client.Coordinators = append(client.Coordinators, m.at(coordinatorPort))
	}
	if err := os.Remove(filepath.Join(first, "client.yaml")); err != nil {
		return err
	}
	for _, m := range c.Coordinators {
		dir := m.Path(operatorDir)
		if err := errors.Join(
			os.MkdirAll(dir, 0o700),
			os.WriteFile(filepath.Join(dir, "operator.key"), key, 0o600),
			configs.Write(filepath.Join(dir, "client.yaml"), "the test bed", &client),
		); err != nil {
			return fmt.Errorf("configure drover on %s: %w", m.Name, err)
		}
	}
	return nil
}
