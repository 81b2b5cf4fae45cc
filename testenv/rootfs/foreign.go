package rootfs

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/errs"
)

//go:embed files/foreign.sh
var foreignScript string

// ForeignRecipe returns a hash of how Foreign works.
func ForeignRecipe() string { return fmt.Sprintf("%x\n", sha256.Sum256([]byte(foreignScript))) }

// Foreign makes at dir the equivalent of layers[0] for another architecture. layers are as Layers returns them.
//
// It runs no foreign program, and so needs no emulator. What the packages' scripts have made (users, alternatives, enabled
// units, keys) does not depend on the architecture and stays. The packages' own files below /usr are replaced.
func Foreign(ctx context.Context, log io.Writer, arch string, layers []string, dir string) error {
	if err := requireDebian(); err != nil {
		return err
	}
	bed, err := Testbed()
	if err != nil {
		return err
	}
	from, err := mirror(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(log, "fetching the packages of %s for %s, once\n", layers[0], arch)
	lists := packageLists{dir: filepath.Join(bed, "apt-"+arch), mirror: from}
	cmd := exec.CommandContext(ctx, "bash", slices.Concat([]string{"-c", foreignScript, "foreign"}, leftOut)...)
	cmd.Env = append(os.Environ(), "arch="+arch, "layer="+layers[0], "root="+layers[len(layers)-1], "to="+dir, "apt="+lists.dir,
		"sources="+sources(from), "below="+strings.Join(layers[1:min(2, len(layers))], ""), fmt.Sprint("fresh=", lists.fresh()))
	if out, err := cmd.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "make %s for %s: %w: %s", layers[0], arch, err, lastLines(string(out), 8)).
			WithNext("see that the mirror of this machine's apt sources holds %s and %s for %s", suite, criuSuite, arch)
	}
	if lists.fresh() {
		return nil
	}
	return lists.markFetched()
}
