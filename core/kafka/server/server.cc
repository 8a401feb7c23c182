#include "core/kafka/server/server.h"

#include "core/fiber/deadline.h"
#include "core/frontend/connection_limits.h"

namespace mortar::kafka {

void Server::serve(Fiber& fiber, Listener& listener, std::string_view name) {
    while (true) {
        Result<std::unique_ptr<Conn>> accepted = listener.accept(fiber);
        if (!accepted.ok()) return;
        if (shared_.budgets.is_full() || !node_.env.scheduler.has_room(CONNECTION_FIBERS)) {
            log_.warn("connection_refused", (*accepted)->peer_address(),
                      "the maximum of connections is reached");
            (*accepted)->close();
        } else if (node_.replica.is_cut_off() && !node_.replica.can_refer_to_members()) {
            // Clients ask a node that they are connected to for the leader, and would keep asking this one.
            log_.warn("connection_refused", (*accepted)->peer_address(),
                      "this node is cut off from the other nodes");
            (*accepted)->close();
        } else {
            start(std::move(accepted).value(), name);
        }
    }
}

void Server::start(std::unique_ptr<Conn> conn, std::string_view listener) {
    const auto connection =
        connections_.try_emplace(connections_.end(), shared_.budgets.add_connection(), node_,
                                 shared_, log_, std::move(conn), listener);
    running_.spawn("kafka.connection", [this, connection](Fiber& fiber) {
        connection->second.run(fiber);
        connections_.erase(connection);
        shared_.budgets.remove_connection();
        ended_.notify_all();
    });
}

void Server::drain(Fiber& fiber) {
    for (auto& [id, connection] : connections_)
        connection.stop();
    const MonoTime deadline = deadline_after(node_.env.clock, QUORUM_TIMEOUT + LINGER_TIMEOUT);
    while (!connections_.empty()) {
        if (!ended_.wait(fiber, deadline).ok()) break;
    }
    for (auto& [id, connection] : connections_)
        connection.abort();
    running_.cancel_and_join(fiber);
}

void Server::on_rights_changed() {
    ++node_.rights_version;
    for (auto& [id, connection] : connections_)
        connection.end_if_revoked();
}

void Server::add_clients(const ClientFilter& filter, std::vector<ClientStatus>& page) const {
    if (filter.group_id) return;
    const std::size_t size_max = page.size() + filter.count_max;
    for (auto at = connections_.upper_bound(filter.after_id);
         at != connections_.end() && page.size() < size_max; ++at) {
        if (std::optional<ClientStatus> client = at->second.status())
            page.emplace_back(std::move(*client)).id = at->first;
    }
    std::ranges::sort(page, {}, &ClientStatus::id);
    page.resize(std::min(page.size(), filter.count_max));
}

}  // namespace mortar::kafka
