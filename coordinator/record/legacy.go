package record

// This file is all that the record knows of its older formats. An entry of the log must have the effect that it had when
// it was written, so each predicate says since which format an apply method behaves as it does today. None may change
// or go. They are no use outside apply methods: a leader raises the format to protocol.Previous before it decides
// anything, and so does a rebuild.

// returns reports whether a workload goes back to its previous owner if its start fails. Only one order to start is then
// pending at a time.
func (s *State) returns() bool { return s.Level() >= 2 }

func (s *State) dropsUsedTokens() bool             { return s.Level() >= 2 }
func (s *State) keepsMembersKeys() bool            { return s.Level() >= 2 }
func (s *State) timesCordons() bool                { return s.Level() >= 2 }
func (s *State) timesPauses() bool                 { return s.Level() >= 2 }
func (s *State) sparesHeldSources() bool           { return s.Level() >= 2 }
func (s *State) resolvesSourcesInProbation() bool  { return s.Level() >= 2 }
func (s *State) refusesStartsOnRemovedHosts() bool { return s.Level() >= 2 }

func (s *State) notesDrains() bool { return s.Level() >= 3 }

func (s *State) doubtsFiles() bool    { return s.Level() >= 4 }
func (s *State) notesLeftFiles() bool { return s.Level() >= 4 }

// knowsPoints reports whether the record says where restore points are, and which are to be dropped.
func (s *State) knowsPoints() bool { return s.Level() >= 5 }

func (s *State) auditsEnds() bool { return s.Level() >= 8 }

func (s *State) revisesSpecs() bool               { return s.Level() >= 9 }
func (s *State) coldMovesBeginLines() bool        { return s.Level() >= 9 }
func (s *State) keepsRestrictionsOfTheLost() bool { return s.Level() >= 9 }
func (s *State) keepsRemovedPointHosts() bool     { return s.Level() >= 9 }
func (s *State) notesDueProtections() bool        { return s.Level() >= 9 }

func (s *State) backsUpByDefault() bool { return s.Level() >= 10 }
func (s *State) undoesDrains() bool     { return s.Level() >= 10 }
func (s *State) auditsEffects() bool    { return s.Level() >= 10 }
func (s *State) encryptsTunnel() bool   { return s.Level() >= 10 }
func (s *State) ordersSets() bool       { return s.Level() >= 10 }

func (s *State) predictsPausesOfSets() bool { return s.Level() >= 10 }

func (s *State) knowsRole(role string) bool {
	switch role {
	case "mover":
		return s.Level() >= 2
	case "pods":
		return s.Level() >= 9
	}
	return true
}

// CanBeFenced reports whether the coordinators that share this record know that a rebuild may replace them.
func (s *State) CanBeFenced() bool { return s.Level() >= 3 }
