package points

// abilities are the fields of an answer without which a sender of protocol.Previous falls back on older ways. This
// release sets them, and does not read them.
type abilities struct {
	Packed bool `json:"packed,omitempty"` // the host accepts a repository
	S2     bool `json:"s2,omitempty"`     // it reads changes that are compressed by S2
	Whole  bool `json:"whole,omitempty"`  // it can restore a point that has the tree's programs
	Keyed  bool `json:"keyed,omitempty"`  // it uses offer.SumKey
}

var (
	takesNewPoints = abilities{S2: true, Whole: true, Keyed: true}
	takesPacked    = abilities{Packed: true}
)
