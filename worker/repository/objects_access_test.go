package repository

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/internal/errs"
)

func TestCredentialsComeOnlyFromTheFileAndAreNeverQuoted(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "other")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "other")
	const good = "backups:\n  endpoint: http://127.0.0.1:1\n  access_key: 007\n  secret_key: hush\n"
	for what, c := range map[string]struct {
		text string
		mode os.FileMode
		ok   bool
	}{
		"good":              {good, 0o600, true},
		"from Windows":      {"\ufeff" + strings.ReplaceAll(good, "\n", "\r\n"), 0o400, true},
		"without a scheme":  {strings.Replace(good, "http://", "", 1), 0o600, true},
		"pasted":            {strings.Replace(good, "007", "007\u00a0", 1), 0o600, true},
		"readable":          {good, 0o640, false},
		"empty":             {"", 0o600, false},
		"another bucket":    {"x" + good, 0o600, false},
		"no endpoint":       {"backups: {access_key: a, secret_key: hush}", 0o600, false},
		"no keys":           {"backups: {endpoint: 'http://127.0.0.1:1'}", 0o600, false},
		"a key as a name":   {good + "  hush: 1\n", 0o600, false},
		"a key as an entry": {"backups: hush", 0o600, false},
		"a key in the URL":  {strings.Replace(good, "//", "//a:hush@", 1), 0o600, false},
	} {
		file := filepath.Join(t.TempDir(), "offsite.yaml")
		if err := os.WriteFile(file, []byte(c.text), c.mode); err != nil {
			t.Fatal(err)
		}
		a, err := readAccess(file, "backups")
		if c.ok != (err == nil) || c.ok && a.AccessKey != "007" || err != nil && strings.Contains(err.Error()+errs.NextOf(err), "hush") {
			t.Errorf("%s: %+v, %v", what, a, err)
		}
	}
}

func TestWhatIsEasyToOverlookInTheCredentialsIsNamed(t *testing.T) {
	for cause, text := range map[string]string{"tab": "backups:\n\tregion: a", "no-break": "backups:\n  region:\u00a0a", "backquotes": "```\nbackups:\n```"} {
		if _, err := parseAccess([]byte(text), "file", "backups"); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestATargetIsABucketOrADirectoryThatExists(t *testing.T) {
	dir := t.TempDir()
	for _, target := range []string{"", "/", "backups", "s3://", "s3://a:hush@backups/x", "s3://Backups", "s3://backups/../x", "s3://backups//x", "https://host/backups", dir + "/missing"} {
		if _, err := OpenStore(target, "db", filepath.Join(dir, "none")); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: %v", target, err)
		}
	}
	if _, err := OpenStore(dir+"/", "db", ""); err != nil {
		t.Error(err)
	}
}

func TestATargetMayBeASymbolicLink(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	if err := errors.Join(os.Symlink(t.TempDir(), link), ObjectDir{link, "db"}.Put(t.Context(), "a", nil)); err != nil {
		t.Fatal(err)
	}
	if all, err := (ObjectDir{Top: link}).List(t.Context(), ""); len(all) != 1 || all[0].Name != "db/a" {
		t.Errorf("it lists %v: %v", all, err)
	}
}

func FuzzAccess(f *testing.F) {
	f.Add([]byte("backups:\n  endpoint: https://s3.example.org\n  access_key: a\n  secret_key: hush-hush\n"))
	f.Fuzz(func(t *testing.T, content []byte) {
		a, err := parseAccess(content, "file", "backups")
		if err == nil && (a.url.Host == "" || a.SecretKey == "") || err != nil && strings.Contains(err.Error()+errs.NextOf(err), "hush") {
			t.Errorf("%+v: %v", a, err)
		}
	})
}
