package main

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

const noLock = "-"

type set = map[string]bool

// observations is what the instances of one library have been told.
type observations struct {
	mutex sync.Mutex
	// The lock that each instance competes for.
	locks map[string]string
	// For each lock, the instances that believe they hold it.
	holders map[string]set
	// The locks that have had two holders at once, and since when.
	sharedLocks map[string]time.Time
	ready       set
	lost        set
	// Pairs of an instance and a revision, so that a repeated event can't make up for a missed one.
	events set
}

func newObservations() *observations {
	return &observations{locks: map[string]string{}, holders: map[string]set{}, sharedLocks: map[string]time.Time{}, ready: set{}, lost: set{}, events: set{}}
}

func (o *observations) add(name, lock string) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.locks[name] = lock
	if lock != noLock && o.holders[lock] == nil {
		o.holders[lock] = set{}
	}
}

func (o *observations) record(line string) error {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	name, observation, _ := strings.Cut(line, " ")
	kind, _, _ := strings.Cut(observation, " ")
	lock := o.locks[name]
	switch kind {
	case "ready":
		o.ready[name] = true
	case "event":
		o.events[line] = true
	case "lost":
		o.lost[name] = true
	case "locked":
		o.holders[lock][name] = true
		if len(o.holders[lock]) > 1 {
			o.sharedLocks[lock] = time.Now()
		}
	case "unlocked":
		if len(o.holders[lock]) > 1 {
			fmt.Fprintln(os.Stderr, lock, "had two holders for", time.Since(o.sharedLocks[lock]).Round(time.Millisecond))
		}
		delete(o.holders[lock], name)
	default:
		return fmt.Errorf("unexpected output from a driver: %q", line)
	}
	return nil
}

// isReady returns whether every instance is running and every lock has one holder.
func (o *observations) isReady() bool {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	for _, holders := range o.holders {
		if len(holders) != 1 {
			return false
		}
	}
	return len(o.ready) == len(o.locks) && len(o.lost) == 0
}

type losses struct {
	Registrations int `json:"lost_registrations"`
	Events        int `json:"missed_events"`
	SharedLocks   int `json:"locks_with_two_holders"`
}

// judge compares the observations with the registrations in the store and the number of writes to the watched keys.
func (o *observations) judge(registered set, writes int) losses {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	result := losses{Events: writes*len(o.locks) - len(o.events), SharedLocks: len(o.sharedLocks)}
	for name := range o.locks {
		if o.lost[name] || !registered[name] {
			result.Registrations++
		}
	}
	return result
}
