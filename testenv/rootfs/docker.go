package rootfs

import (
	"fmt"
	"strings"

	"drover/internal/errs"
)

// NewerDocker names the extra that has the docker, containerd and runc of Debian's next release.
const NewerDocker = "newer-docker"

const (
	newerDockerSuite = criuSuite // the root file system has that source
	// newerDockerMajor is the first version that sets a container's network up after `runc create`.
	newerDockerMajor = 28
)

var dockerPackages = []string{"docker.io", "docker-cli", "docker-compose", "containerd", "runc"}

// newerDockerArgs are mmdebstrap's additional arguments for the layer. See newerCRIUArgs for the name of the pin's file.
var newerDockerArgs = []string{
	`--setup-hook=printf '%s\n' 'Package: tini tini-static ` + strings.Join(dockerPackages, " ") + `' 'Pin: release n=` + newerDockerSuite +
		`' 'Pin-Priority: 995' >"$1/etc/apt/preferences.d/00-docker"`,
}

// checkNewerDocker returns an error if the layers, uppermost first, have a docker before newerDockerMajor.
func checkNewerDocker(layers []string) error {
	version, err := installedVersion(layers, "docker.io")
	if err != nil {
		return err
	}
	var major int
	if _, _ = fmt.Sscanf(version, "%d.", &major); major < newerDockerMajor {
		return errs.New(errs.NotFound, "the extra %s got docker %s instead of %d or later", NewerDocker, version, newerDockerMajor).
			WithNext("see that the mirror of this machine's apt sources holds docker.io in %s", newerDockerSuite)
	}
	return nil
}
