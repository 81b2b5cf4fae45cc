package local

import (
	"slices"

	"drover/worker/files/inventory"
)

// holding is what a target has where an offer would go.
type holding struct {
	exists      bool
	sum         string
	shape       uint64
	isGenerated bool
	history     history
	// isUntouched says that nobody has changed it since the workload left this host.
	isUntouched bool
	// hasRemoved says that it has one of the offer's Removed files.
	hasRemoved bool
	// isPackaged says that a package has installed one of the files that the offer patches. isOtherVersion says that it
	// is not the version which was patched.
	isPackaged, isOtherVersion bool
	// hasSamePatches says that the same files are patched here, in whatever way.
	hasSamePatches bool
	// user is a service of the target that uses it, and has not come from the offer's host, or "". With isVolume it is in
	// that service's volume.
	user     string
	isVolume bool
	// isTheirs says that another workload from the same host has it as a volume, or that it is on a shared file system.
	isTheirs bool
	// clashes returns the files that both hosts have, and that differ. If those are not known, it returns the item itself.
	clashes func() []inventory.Path
}

// outcome is what a target does about an offer.
type outcome int

const (
	decline   outcome = iota // it is not wanted, whatever it has
	equal                    // the target has it
	take                     // in the verdict's mode
	conflict                 // an operator must say which host's version counts
	undecided                // an operator must say whether so much is to come
)

// verdict is a target's decision about an offer.
type verdict struct {
	outcome outcome
	mode    installMode
	// isKnown says that what the target has is an earlier version of the offer.
	isKnown bool
}

// decide says what becomes of an offer. isReplacement says that the target has never had services but those of the offer's
// host. It then becomes like that host. Any other target keeps what is its own, unless the workload claims it.
func decide(o Offer, h holding, isReplacement bool) verdict {
	isAsked := o.Claim != unclaimed || o.IsTaken
	isEarlier := h.sum != "" && slices.Contains(o.Earlier, h.sum)
	switch {
	case o.Class == inventory.Identity, o.Class == inventory.Bound && !o.IsTaken, h.isTheirs:
		return verdict{outcome: decline}
	case h.isVolume && o.Claim != unclaimed:
		return verdict{outcome: conflict}
	case h.isVolume, h.user != "" && !isAsked:
		return verdict{outcome: decline}
	case o.IsGone && isEarlier && h.user == "":
		return verdict{take, exact, true}
	case o.IsGone:
		return verdict{outcome: decline}
	case o.Sum == h.sum && !h.hasRemoved && (h.exists || !o.IsDir || !isAsked):
		return verdict{outcome: equal}
	case !isAsked && o.Sum != "" && slices.Contains(h.history.Sums, o.Sum): // the target's version is the later one
		return verdict{outcome: equal}
	case !isAsked && !isReplacement && !isEarlier && !isWantedBesideOthers(o, h):
		return verdict{outcome: decline}
	case o.IsUndecided:
		return verdict{outcome: undecided}
	case isAsked && !o.IsTaken && h.isPackaged && (h.isOtherVersion || !isReplacement) && !(isEarlier && h.hasSamePatches):
		// The patch would undo an upgrade, or change a package for the target's own services.
		return verdict{outcome: conflict}
	case isEarlier && h.user == "":
		return verdict{take, exact, true}
	case o.IsTaken, h.user == "" && (isReplacement || o.Claim == owned || h.isMergedFrom(o)):
		return verdict{outcome: take, mode: prevailing(o)}
	case h.user == "" && h.isUntouched && h.isAncestorOf(o): // its sum was that of other parts, such as without a new volume
		return verdict{outcome: take, mode: replace}
	case !h.exists, !h.hasRemoved && len(h.clashes()) == 0 && o.Sum != "":
		return verdict{outcome: take, mode: add}
	case !isAsked && (o.Class == inventory.Scratch || o.IsPackages || o.IsGenerated && h.isGenerated || inventory.IsPackageArea(string(o.Path))):
		return verdict{outcome: take, mode: add} // each host has its own settings and state of other software
	case isAsked && h.user == "" && h.isGenerated:
		return verdict{outcome: take, mode: replace}
	case o.Digests == nil && o.Shape == h.shape && !h.hasRemoved: // its sum has its times, so only the copy can tell
		return verdict{outcome: take, mode: match}
	}
	return verdict{outcome: conflict}
}

// isWantedBesideOthers reports whether an unclaimed item goes to a host that has services of its own.
func isWantedBesideOthers(o Offer, h holding) bool {
	return (o.Class == inventory.Ordinary || o.Class == inventory.Scratch) && !o.IsClosed && o.Sum != "" && !(o.IsPackages && h.exists && !h.isGenerated)
}

// isMergedFrom reports whether the target has not changed the item since it took an earlier version of the offer.
func (h holding) isMergedFrom(o Offer) bool {
	return h.sum != "" && h.sum == h.history.Merged && slices.Contains(o.Earlier, h.history.Sums[0])
}

// isAncestorOf reports whether an offer comes from a version that has gone from the target.
func (h holding) isAncestorOf(o Offer) bool {
	return slices.ContainsFunc(h.history.Sums, func(sum string) bool { return slices.Contains(o.Earlier, sum) })
}

// prevailing returns the mode in which an offer replaces the target's files.
func prevailing(o Offer) installMode {
	isAmongPackages := inventory.IsPackageArea(string(o.Path))
	switch {
	case o.Claim == owned && !isAmongPackages:
		return exact
	case o.Claim == unclaimed && !o.IsTaken && isAmongPackages: // what both hosts have there is made by their packages
		return add
	}
	return replace
}
