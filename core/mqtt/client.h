// client: the state machine of one MQTT 3.1.1 connection, from CONNECT to its end.
// Shape:  Portable as packet.h is. The caller opens the connection and lends it as two functions that never wait, lends two
//         buffers, and calls mqtt_client_process when bytes came, when bytes can go again, and at next_deadline. Packets go to
//         on_packet, from inside process.
// Units:  now_ms is any clock of the caller's in milliseconds. One that jumps back makes timeouts later, by at most their length.
// Owns:   nothing. Buffers, callbacks and their contexts must live as long as the client; what on_packet gets is borrowed for
//         the call. From inside on_packet everything but init, connect and process may be called.
// Errors: What the caller did wrong (MQTT_PROTOCOL, MQTT_BUFSIZE, MQTT_NOT_CONNECTED from a request) changes nothing. An error
//         from process ends the connection: state MQTT_ERROR, close was called, nothing more is sent, the will is published.
//         A broker that breaks a rule that the decoder lets pass (packet id 0, an unknown return code, a SUBACK that does not
//         fit its SUBSCRIBE, QoS 2) ends it with MQTT_PROTOCOL.
// Memory: a QoS 1 message that was sent is not kept: until its PUBACK comes it is the caller's to send again (session.h does).
//         While MQTT_RECEIVED_MAX received messages wait for their PUBACK nothing more is read.
// Source: contract 9.
#pragma once

#include "core/mqtt/packet.h"

#ifdef __cplusplus
extern "C" {
#endif

enum {
    MQTT_RECEIVED_MAX = 256,         // QoS 1 messages received and not acknowledged
    MQTT_REQUESTS_MAX = 16,          // SUBSCRIBE and UNSUBSCRIBE without an answer
    MQTT_CONNECT_TIMEOUT_MS = 30000  // without a keepalive; else the keepalive is the limit
};

typedef enum MqttState { MQTT_DISCONNECTED, MQTT_CONNECTING, MQTT_CONNECTED, MQTT_ERROR } MqttState;

// The connection. Both functions return how many bytes went, 0 when none can go now, and less than 0 when it is broken or closed.
typedef struct MqttTransport {
    void* context;
    ptrdiff_t (*send)(void* context, const uint8_t* bytes, size_t size);
    ptrdiff_t (*receive)(void* context, uint8_t* bytes, size_t size);
    void (*close)(void* context);  // once, when the client is done with it; may be NULL
} MqttTransport;

typedef struct MqttOptions {
    MqttTransport transport;
    // CONNACK (accepted), PUBLISH, PUBACK, SUBACK and UNSUBACK.
    void (*on_packet)(void* context, const MqttPacket* packet);
    void* context;
    // The largest packet that can come whole, and all that may wait to be sent. At least 16 bytes each.
    uint8_t* receive_buffer;
    size_t receive_buffer_bytes;
    uint8_t* send_buffer;
    size_t send_buffer_bytes;
    // The caller acknowledges with mqtt_client_puback. Else a message is acknowledged when on_packet has returned.
    bool manual_puback;
    // Of a PUBLISH that is larger than receive_buffer the payload is cut to fill the buffer, and the rest is skipped. Else it ends the
    // connection with MQTT_BUFSIZE, and a broker that keeps the session sends it again for ever.
    bool cut_payloads;
} MqttOptions;

// Private; here so that a caller can hold one.
typedef struct MqttClient {
    MqttOptions options;
    MqttState state;
    MqttResult error;     // why state is MQTT_ERROR
    uint8_t return_code;  // of the last CONNACK
    bool clean_session;
    bool is_pinging;
    bool was_ping_answered;  // on this connection
    bool is_paused;
    bool is_delegating;
    bool has_more;  // to read or to decode, though no byte will come
    uint64_t keepalive_ms;
    uint64_t sent_ms;       // when bytes left last
    uint64_t waited_ms;     // since when CONNACK or PINGRESP is due
    size_t received_bytes;  // in receive_buffer, not decoded
    size_t skipped_bytes;   // still to come of a payload that was cut
    size_t unsent_first;    // in send_buffer
    size_t unsent_bytes;
    // In the order of arrival, from received_first on around the end. PUBACKs leave in this order.
    struct {
        uint16_t packet_id;
        bool is_acked;
    } received[MQTT_RECEIVED_MAX];
    uint16_t received_first;
    uint16_t received_count;
    struct {
        uint16_t packet_id;  // 0: free
        uint16_t count;      // of filters; 0: UNSUBSCRIBE
    } requests[MQTT_REQUESTS_MAX];
} MqttClient;

// No connection yet. Also makes a used client new.
void mqtt_client_init(MqttClient* client, const MqttOptions* options);
// Sends CONNECT over a transport that is open, and forgets everything of the connection before. Until the CONNACK came the
// client is CONNECTING and takes no request.
MqttResult mqtt_client_connect(MqttClient* client, const MqttConnect* connect, uint64_t now_ms);
// Reads, answers, sends what waits, and looks at the clock, in this order: what came in time counts, however late it is read.
MqttResult mqtt_client_process(MqttClient* client, uint64_t now_ms);
// When process must be called though nothing happens on the connection; UINT64_MAX: never. Never further away than a timeout is long.
uint64_t mqtt_client_next_deadline(const MqttClient* client, uint64_t now_ms);
// Bytes that the transport has not taken: call process when it can take more.
size_t mqtt_client_unsent_bytes(const MqttClient* client);
// False while too many messages wait for their PUBACK: what came stays with the transport until mqtt_client_puback.
bool mqtt_client_is_reading(const MqttClient* client);
// Leaves received messages to the caller until the next connect. Every PUBLISH is handed out, even a repeated one or one with an
// invalid topic. MQTT_RECEIVED_MAX does not apply, and mqtt_client_puback sends at once or returns MQTT_BUFSIZE.
void mqtt_client_delegate_messages(MqttClient* client);
// While it is paused, the client stops reading at the next QoS 1 message. A new connection is not paused.
void mqtt_client_pause(MqttClient* client, bool is_paused);
// Part of a PUBLISH has arrived, and the rest has not.
bool mqtt_client_is_mid_message(const MqttClient* client);
// Sends a PINGREQ before it is due.
MqttResult mqtt_client_ping(MqttClient* client, uint64_t now_ms);
// Allows more time for the pending PINGRESP, because the transport spent that long sending earlier bytes.
void mqtt_client_extend_ping(MqttClient* client, uint64_t extra_ms);

MqttResult mqtt_client_publish(MqttClient* client, const MqttPublish* publish, uint64_t now_ms);
MqttResult mqtt_client_subscribe(MqttClient* client, uint16_t packet_id,
                                 const MqttSubscription* subscriptions, size_t count,
                                 uint64_t now_ms);
MqttResult mqtt_client_unsubscribe(MqttClient* client, uint16_t packet_id, const MqttBytes* filters,
                                   size_t count, uint64_t now_ms);
// With manual_puback, once for each QoS 1 message, in any order: a PUBACK waits for those of earlier messages.
// MQTT_PROTOCOL when no such message waits.
MqttResult mqtt_client_puback(MqttClient* client, uint16_t packet_id, uint64_t now_ms);
// Sends DISCONNECT, so that the broker drops the will, and closes. What the transport does not take at once is lost.
MqttResult mqtt_client_disconnect(MqttClient* client, uint64_t now_ms);

#ifdef __cplusplus
}
#endif
