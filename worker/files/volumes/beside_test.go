package volumes

import (
	"os"
	"testing"
)

func TestACopyWithinAWebSiteGoesWhereOnlyRootCanEnter(t *testing.T) {
	for dir, want := range map[string]string{
		"/var/www/shop":                         "/var/www/shop.drover-moved",
		"/var/lib/postgresql/17/main":           "/var/lib/postgresql/17/main.drover-moved",
		"/var/www/shop/uploads":                 "/var/www/shop/.drover-moved.d/uploads",
		"/var/lib/wordpress/wp-content/uploads": "/var/lib/wordpress/wp-content/.drover-moved.d/uploads",
	} {
		if got := beside(dir, outdatedName); got != want {
			t.Errorf("%s goes to %s", dir, got)
		}
	}

	site := t.TempDir()
	uploads, holder := site+"/uploads", site+"/.drover-moved.d"
	if err := os.Mkdir(uploads, 0o755); err != nil {
		t.Fatal(err)
	}
	o := Outdated{From: uploads, Path: holder + "/uploads"}
	if err := o.MoveOut(); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(holder); err != nil || info.Mode().Perm() != 0o700 || There(uploads) {
		t.Fatalf("the holder is %v: %v", info, err)
	}
	if err := o.PutBack(); err != nil || There(holder) || !There(uploads) {
		t.Errorf("the copy is not back, or its holder is left: %v", err)
	}
}
