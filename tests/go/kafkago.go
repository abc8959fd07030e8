package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	kafka "github.com/segmentio/kafka-go"
)

// kafkaGoRead prints the offset and the key of each message that segmentio/kafka-go gets from partition 0 of TOPIC, from
// OFFSET until its position is the end of the log, with fetches of MAX_BYTES. That library returns markers as messages too.
func kafkaGoRead(ctx context.Context, e *env) error {
	offset, err := strconv.ParseInt(e.arguments[1], 10, 64)
	if err != nil {
		return err
	}
	maxBytes, err := strconv.Atoi(e.arguments[2])
	if err != nil {
		return err
	}
	conn, err := kafka.DialLeader(ctx, "tcp", strings.Split(e.seed, ",")[0], e.arguments[0], 0)
	if err != nil {
		return err
	}
	defer conn.Close()
	end, err := conn.ReadLastOffset()
	if err != nil {
		return err
	}
	if _, err := conn.Seek(offset, kafka.SeekAbsolute); err != nil {
		return err
	}
	for offset < end {
		_ = conn.SetReadDeadline(time.Now().Add(60 * time.Second))
		batch := conn.ReadBatch(1, maxBytes)
		for message, err := batch.ReadMessage(); err == nil; message, err = batch.ReadMessage() {
			fmt.Printf("%d %x\n", message.Offset, message.Key)
		}
		if err := batch.Close(); err != nil {
			return err
		}
		next, _ := conn.Offset()
		if next <= offset {
			return fmt.Errorf("a fetch at offset %d moves the position to %d", offset, next)
		}
		offset = next
	}
	return nil
}
