// Package lines implements the driver side of the protocol of test/support/driver.mjs: it reads one JSON line with a
// command name and arguments, and writes one line in response.
package lines

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"
)

// Record is a record as client-suite.ts sends it and expects it back.
type Record struct {
	Offset    int64        `json:"offset"`
	Timestamp int64        `json:"timestamp"`
	Key       *string      `json:"key"`
	Value     *string      `json:"value"`
	Headers   [][2]*string `json:"headers"`
}

// Args holds the arguments of all commands.
type Args struct {
	Topic          string
	Partition      int32
	Partitions     int32
	Records        []Record
	Codec          string
	Acks           *int16
	Idempotent     bool
	From           string
	At             int64
	Time           int64
	Configs        map[string]*string
	ValidateOnly   bool
	Name           string
	Value          string
	Before         int64
	Group          string
	Member         string
	SessionMs      int
	Protocol       string
	Instance       string
	Regex          string
	RemoteAssignor string
	ID             string
	TimeoutMs      int
	Offset         int64
	Isolation      string
	Writes         []Write
	Mechanism      string
	Secret         string
	CA             string
	Identity       string
}

// Write is a record that a transaction sends.
type Write struct {
	Topic     string
	Partition int32
	Key       *string
	Value     *string
}

// Offsets holds a partition's start and end offsets, and the offset of the first record at or after a given time.
type Offsets struct {
	Beginning int64 `json:"beginning"`
	End       int64 `json:"end"`
	Found     int64 `json:"found"`
}

// Group is the result of describeGroup.
type Group struct {
	State   string `json:"state"`
	Members int    `json:"members"`
}

type Commands map[string]func(Args) (any, error)

// Serve serves commands until stdin ends. It adds the commands that are the same for every client: those on the members
// and numbers that the client has started.
func Serve(commands Commands, members Members, numbers **Numbers) {
	commands["member"] = members.State
	commands["leave"] = members.Leave
	commands["acked"] = func(args Args) (any, error) { return (*numbers).Acked(args) }
	commands["end"] = func(args Args) (any, error) { return (*numbers).End(args) }
	lines := bufio.NewReader(os.Stdin)
	for {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return
		}
		response, err := json.Marshal(handle(commands, line))
		if err != nil {
			panic(err)
		}
		fmt.Println(string(response))
	}
}

func handle(commands Commands, line []byte) map[string]any {
	var name string
	var args Args
	if err := json.Unmarshal(line, &[]any{&name, &args}); err != nil {
		return map[string]any{"error": err.Error()}
	}
	command, ok := commands[name]
	if !ok {
		return map[string]any{"error": "unknown command " + name}
	}
	value, err := command(args)
	if err != nil {
		return map[string]any{"error": err.Error()}
	}
	return map[string]any{"result": value}
}

// Text converts nullable bytes to a nullable string.
func Text(data []byte) *string {
	if data == nil {
		return nil
	}
	text := string(data)
	return &text
}

// Data converts a nullable string to nullable bytes.
func Data(text *string) []byte {
	if text == nil {
		return nil
	}
	return []byte(*text)
}

// Member is the observable state of a group member.
type Member struct {
	mutex    sync.Mutex
	assigned map[int32]bool
	values   []string
	// Leave blocks until the member has left its group.
	Leave func() error
}

// Members holds the group members by name.
type Members map[string]*Member

// State returns a member's assignment and consumed values, which the tests poll.
func (members Members) State(args Args) (any, error) {
	member := members[args.Member]
	member.mutex.Lock()
	defer member.mutex.Unlock()
	assigned := []int32{}
	for partition := range member.assigned {
		assigned = append(assigned, partition)
	}
	return map[string]any{"assigned": assigned, "values": append([]string{}, member.values...)}, nil
}

func (members Members) Leave(args Args) (any, error) {
	return nil, members[args.Member].Leave()
}

// Assign adds partitions.
func (member *Member) Assign(partitions []int32) {
	member.mutex.Lock()
	defer member.mutex.Unlock()
	if member.assigned == nil {
		member.assigned = map[int32]bool{}
	}
	for _, partition := range partitions {
		member.assigned[partition] = true
	}
}

// Revoke removes partitions.
func (member *Member) Revoke(partitions []int32) {
	member.mutex.Lock()
	defer member.mutex.Unlock()
	for _, partition := range partitions {
		delete(member.assigned, partition)
	}
}

// Read adds values that were read and committed.
func (member *Member) Read(values ...string) {
	member.mutex.Lock()
	defer member.mutex.Unlock()
	member.values = append(member.values, values...)
}

// Numbers produces consecutive numbers to one partition, at most one every 2 ms, until End is called.
type Numbers struct {
	mutex   sync.Mutex
	acks    [][2]int64
	failure error
	ending  chan struct{}
	ended   chan struct{}
}

// Begin starts sending each number with `send`, which may be asynchronous. At the end it calls `flush`, which must block.
func Begin(send func(number int64), flush func()) *Numbers {
	numbers := &Numbers{ending: make(chan struct{}), ended: make(chan struct{})}
	go func() {
		defer close(numbers.ended)
		defer flush()
		for number := int64(0); ; number++ {
			select {
			case <-numbers.ending:
				return
			case <-time.After(2 * time.Millisecond):
				send(number)
			}
		}
	}()
	return numbers
}

// Ack records an acknowledgement or a failure. It may be called from any goroutine.
func (numbers *Numbers) Ack(number, offset int64, failure error) {
	numbers.mutex.Lock()
	defer numbers.mutex.Unlock()
	if failure != nil {
		numbers.failure = failure
		return
	}
	numbers.acks = append(numbers.acks, [2]int64{number, offset})
}

func (numbers *Numbers) Acked(Args) (any, error) {
	numbers.mutex.Lock()
	defer numbers.mutex.Unlock()
	return len(numbers.acks), numbers.failure
}

func (numbers *Numbers) End(Args) (any, error) {
	close(numbers.ending)
	<-numbers.ended
	return numbers.acks, numbers.failure
}
