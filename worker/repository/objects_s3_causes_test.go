package repository

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drover/internal/errs"
)

func bucketAt(t *testing.T, endpoint, more string) (ObjectStore, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "offsite.yaml")
	if err := os.WriteFile(file, []byte("backups:\n  endpoint: "+endpoint+"\n  region: here\n  access_key: a\n  secret_key: b\n  "+more), 0o600); err != nil {
		t.Fatal(err)
	}
	return OpenStore("s3://backups", "db", file)
}

func TestTheAddressingStyleCanBeSet(t *testing.T) {
	for style, want := range map[string]string{"": "localhost/backups/a", "path": "localhost/backups/a", "Virtual": "backups.localhost/a"} {
		store, err := bucketAt(t, "localhost", "addressing: "+style)
		if err != nil {
			t.Fatal(err)
		}
		at, err := store.(*bucket).client.PresignedGetObject(t.Context(), "backups", "a", time.Minute, nil) // it makes no request
		if err != nil || at.Host+at.Path != want {
			t.Errorf("%q leads to %v: %v", style, at, err)
		}
	}
	for endpoint, style := range map[string]string{"localhost": "true", "127.0.0.1": "virtual"} {
		if _, err := bucketAt(t, endpoint, "addressing: "+style); err == nil || !strings.Contains(err.Error(), "addressing") {
			t.Errorf("%s at %s: %v", style, endpoint, err)
		}
	}
}

func TestFaultsOfTLSAreNamed(t *testing.T) {
	plain, secure := httptest.NewServer(http.NotFoundHandler()), httptest.NewUnstartedServer(http.NotFoundHandler())
	defer plain.Close()
	secure.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	secure.StartTLS()
	defer secure.Close()
	for endpoint, advice := range map[string]string{
		secure.URL: "ca_file", "http://" + secure.Listener.Addr().String(): "with https://", plain.Listener.Addr().String(): "with http://",
	} {
		store, err := bucketAt(t, endpoint, "")
		if err == nil {
			_, err = store.List(t.Context(), "")
		}
		if !strings.Contains(errs.NextOf(err), advice) {
			t.Errorf("%s gives %v: %s", endpoint, err, errs.NextOf(err))
		}
	}
}
