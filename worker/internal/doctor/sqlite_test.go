package doctor

import (
	"fmt"
	"strings"
	"testing"

	workerapi "drover/worker/api"
)

func TestAnOpenDatabaseOfAnOldSQLiteIsWarnedOf(t *testing.T) {
	tree, dir := victim(t, "database,log")
	f, ok := find(inspect(t, tree, adopted()).Findings, "sqlite", workerapi.Go)
	if want := fmt.Sprintf("process %d", tree.Pid); !ok || f.Grade != workerapi.Warning || !strings.Contains(f.Detail, want) || !strings.Contains(f.Detail, dir+"/shop.db.") {
		t.Errorf("%+v", f)
	}
	tree, _ = victim(t, "new-database,log")
	if f, ok := find(inspect(t, tree, adopted()).Findings, "sqlite", workerapi.Go); !ok || f.Grade == workerapi.Warning {
		t.Errorf("opened as SQLite does since 3.31: %+v", f)
	}
	tree, _ = victim(t, "log,reader")
	if f, warned := find(inspect(t, tree, adopted()).Findings, "sqlite", workerapi.Go); warned {
		t.Errorf("without a database: %+v", f)
	}
}
