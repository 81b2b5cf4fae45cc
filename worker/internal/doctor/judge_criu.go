package doctor

import "drover/engine"

// judgeCRIU checks that the target's CRIU can restore what the CRIU of the host from dumps.
func judgeCRIU(f *findings, from string, source, target engine.Features) {
	untested := func(host string, e engine.Features) {
		f.warn("criu", "upgrade drover on "+host+", or try a checkpoint and its restore there first", "the drover on %s was not tested with its CRIU %s", host, e.Version)
	}
	switch {
	case source.Unfit != "":
		f.no("criu", source.Fix(), "on %s: %s", from, source.Unfit)
	case target.Unfit != "":
		f.no("criu", target.Fix(), "%s", target.Unfit)
	case target.Version == "":
		f.no("criu", "install CRIU "+source.Version, "there is no working CRIU here")
	case engine.Older(target.Version, source.Version):
		f.no("criu", "install CRIU "+source.Version+" or later on "+f.host+"; its workloads and its worker can keep running",
			"CRIU %s here, %s on %s: CRIU cannot restore the images of a newer version", target.Version, source.Version, from)
	case target.Untested():
		untested(f.host, target)
	case source.Untested():
		untested(from, source)
	case source.Version != target.Version:
		f.ok("criu", "CRIU %s here restores the images of %s; the tree can move back once %s is upgraded too", target.Version, source.Version, from)
	default:
		f.ok("criu", "CRIU %s on both", target.Version)
	}
}
