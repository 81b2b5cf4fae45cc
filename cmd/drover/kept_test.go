package main

import (
	"path/filepath"
	"testing"

	"drover/cmd/drover/internal/setup"
	"drover/configs"
	"drover/internal/crypto/pki"
	"drover/testenv/release/kept"
)

// genuine fails the test unless the identity in a directory is that of a member.
func genuine(t *testing.T, dir string, want pki.Principal) {
	t.Helper()
	id, err := pki.LoadGenuine(dir)
	if err != nil || id.Principal() != want {
		t.Errorf("the identity in %s is %v's, want %s: %v", dir, id, want, err)
	}
}

func TestTheIdentitiesAndConfigurationsOfEveryReleaseAreGood(t *testing.T) {
	t.Run("coordinator", func(t *testing.T) {
		kept.Each(t, "coordinator", func(t *testing.T, dir string) {
			cfg, err := configs.LoadCoordinator(filepath.Join(dir, "etc/drover/coordinator.yaml"), nil)
			if err != nil || cfg.Name != "ceres" {
				t.Fatalf("it is called %q: %v", cfg.Name, err)
			}
			genuine(t, filepath.Join(dir, cfg.IdentityDir()), pki.Coordinator("ceres"))
			authority, next, err := setup.LoadAuthorities(filepath.Join(dir, cfg.AuthorityFile()))
			if err != nil || next != nil {
				t.Fatalf("the authority's next key is %v: %v", next, err)
			}
			client, err := configs.LoadClient(filepath.Join(dir, "root/.config/drover/client.yaml"), nil)
			if err != nil {
				t.Fatal(err)
			}
			if trust, err := pki.ParseTrust(client.Authority); err != nil || !trust.Has(authority.PublicKey()) {
				t.Errorf("the client does not trust the authority: %v", err)
			}
		})
	})
	for archive, name := range map[string]string{"source": "alpha", "target": "beta"} {
		t.Run(archive, func(t *testing.T) {
			kept.Each(t, archive, func(t *testing.T, dir string) {
				cfg, err := configs.LoadWorker(filepath.Join(dir, "etc/drover/worker.yaml"), nil)
				if err != nil || len(cfg.Coordinators) == 0 {
					t.Fatalf("its coordinators are %q: %v", cfg.Coordinators, err)
				}
				genuine(t, filepath.Join(dir, cfg.IdentityDir()), pki.Worker(name))
			})
		})
	}
}
