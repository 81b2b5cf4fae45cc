package install

import (
	"cmp"
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/readme"
	"drover/testenv/patchday"
	"drover/testenv/rootfs"
)

const shopPackages = "nginx redis-server postgresql python3"

// postgresOf has the package of PostgreSQL's server in each release of Debian.
var postgresOf = map[string]string{"bookworm": "postgresql-15", "trixie": "postgresql-17"}

// TestThePackagesOfACloneDoTheThreeJobs goes a new user's way: from git clone through docs/operations.md to the end of
// the README. It builds the last commit, not the work tree. The hosts are minimal installations of Debian 13, or of the
// release that -debian names. Only alpha gets the shop's packages, so drover has to install them on the others.
func TestThePackagesOfACloneDoTheThreeJobs(t *testing.T) {
	suite := cmp.Or(*debian, "trixie")
	debs, commit := packagesOfAClone(t, suite)
	root := freshRoot(t, suite, rootfs.Installation{
		Installable: append(strings.Fields(shopPackages), debs...),
		Updated:     []string{"nginx", "nginx-common", "redis-server", "redis-tools", postgresOf[suite]},
	})
	hosts := hostsWithPackages(t, "10.77.0.", host.Options{Root: root}, debs, "alpha", "beta", "gamma", "ceres")
	alpha := hosts["alpha"]
	p := &patching{T: t, desk: hosts["ceres"], Fleet: patchday.Fleet{Hosts: []*host.Host{alpha, hosts["beta"], hosts["gamma"]}, Site: alpha}}
	t.Cleanup(p.tell)
	for _, h := range hosts {
		shell(t, h, manual(t, "Installing")[1])
	}
	if said := shell(t, alpha, "drover version"); !strings.Contains(said, ".g"+commit[:7]) || strings.Contains(said, "dirty") {
		t.Errorf("the package of commit %s says %q", commit, said)
	}
	p.createCluster(alpha)

	p.typeIn(alpha, "DEBIAN_FRONTEND=noninteractive apt-get install -qy "+shopPackages)
	starting, cancel := context.WithTimeout(t.Context(), hosttest.Patience)
	defer cancel()
	p.must(p.InstallSite(starting, patchday.LabAddress+"/24"))
	p.must(patchday.InstallVisit(p.desk))

	readme.Read(t).RunJobs(t, func(line string) string {
		if name, cutsPower := strings.CutPrefix(line, "bin/testbed power lab off "); cutsPower {
			p.must(hosts[name].Kill(t.Context()))
			return ""
		}
		if strings.HasPrefix(line, "drover maintain ") {
			for _, h := range p.Hosts {
				shell(t, h, rootfs.OfferUpdates)
			}
			stop := p.AllowReboots(t.Context())
			defer func() { p.must(stop()) }()
		}
		return p.typeIn(p.desk, line)
	})
	for _, o := range readme.Outcome {
		shell(t, hosts[o.Host], o.Script)
	}
}

// packagesOfAClone clones the repository by its URL, and builds the packages there with the manual's command.
func packagesOfAClone(t *testing.T, suite string) (debs []string, commit string) {
	t.Helper()
	root, err := rootfs.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	clone := t.TempDir()
	script := `git clone -q "file://$1" . && ` + manual(t, "Installing")[0] + ` SUITE="$2" ARCH="$3"`
	began := time.Now()
	said, err := runBuild(t.Context(), clone, "sh", "-c", script, "sh", root, suite, *arch)
	if err == nil {
		commit, err = runBuild(t.Context(), clone, "git", "rev-parse", "HEAD")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s    # %s\n%s", script, time.Since(began).Round(time.Second), said)
	if debs, _ = filepath.Glob(filepath.Join(clone, "bin", suite+"-"+*arch, "*")); len(debs) != 2 {
		t.Fatalf("the build has made %v, want the packages of drover and CRIU", debs)
	}
	return debs, strings.TrimSpace(commit)
}
