#include "tools/programs/mortarmqd/certificate_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <functional>
#include <utility>

#include "core/node/addresses.h"
#include "io-real/tls/own_chain.h"

namespace mortar {
namespace {

class CertificateCheck {
  public:
    CertificateCheck(const Config& config, const tls::Context& context, const tls::Context* running)
        : config_(config),
          context_(context),
          running_(running),
          own_(*std::ranges::find(config.peers, config.node_id, &PeerConfig::node_id)),
          chain_(tls::verify_own_chain(context, tls::Usage::SERVER)) {}

    std::vector<CertificateProblem> run() {
        if (has_tls_peers() && !tls::has_root_authority(context_)) {
            add(peer_severity(), "root",
                config_.tls_ca_file +
                    ": it holds no root certificate, and an intermediate one is not trusted by "
                    "itself; add the root of its chain");
        }
        for (const tls::ChainFault& fault : chain_.faults)
            check_fault(fault);
        if (has_tls_peers()) check_client_usage();
        check_unused();
        check_names();
        std::ranges::stable_sort(problems_, std::greater(), &CertificateProblem::severity);
        return std::move(problems_);
    }

  private:
    using Kind = tls::ChainFault::Kind;
    using Severity = CertificateProblem::Severity;

    bool has_tls_peers() const { return is_clustered(config_) && config_.tls_peer != "off"; }
    // With `allow`, the nodes use TLS only once one of them is set to `prefer`.
    Severity peer_severity() const {
        return has_tls_peers() && config_.tls_peer != "allow" ? Severity::CERTAIN
                                                              : Severity::LIKELY;
    }

    void add(Severity severity, std::string kind, std::string text) {
        problems_.push_back({severity, std::move(kind), std::move(text)});
    }

    std::string named(const tls::CertificateInfo& certificate) const {
        const std::string& subject = certificate.subject;
        if (certificate.position == 1)
            return fmt::format("{}: the certificate \"{}\"", config_.tls_cert_file, subject);
        if (certificate.position > 1) {
            return fmt::format("{}: certificate {} (\"{}\", issued by \"{}\")",
                               config_.tls_cert_file, certificate.position, subject,
                               certificate.issuer);
        }
        return fmt::format("{}: the authority \"{}\"", authorities(), subject);
    }

    std::string authorities() const {
        return config_.tls_ca_file.empty() ? "the system's authorities" : config_.tls_ca_file;
    }

    void check_fault(const tls::ChainFault& fault) {
        const tls::CertificateInfo& certificate = fault.certificate;
        const std::string name = named(certificate);
        switch (fault.kind) {
            case Kind::UNTRUSTED:
                return check_trust(certificate);
            case Kind::EXPIRED:
                return add(certificate.position > 0 ? Severity::CERTAIN : Severity::LIKELY,
                           "expired", name + " has expired, on " + certificate.valid_until);
            case Kind::NOT_YET_VALID:
                // A machine's clock can be behind for a while after it boots.
                return add(Severity::LIKELY, "early",
                           fmt::format("{} is not valid yet: not before {}; wait until then, or "
                                       "correct this machine's clock",
                                       name, certificate.valid_from));
            case Kind::WRONG_USAGE:
                return add(peer_severity(), "serverAuth",
                           name + " does not allow server authentication (serverAuth)");
            case Kind::OTHER:
                return add(Severity::LIKELY, fault.openssl_reason,
                           name + " fails verification: " + fault.openssl_reason);
        }
    }

    void check_trust(const tls::CertificateInfo& last) {
        if (!should_be_trusted(last)) return;
        const std::string name = named(last);
        if (last.is_self_signed) {
            return add(Severity::LIKELY, "untrusted",
                       fmt::format("{} is self-signed and not in {}; use a certificate from one of "
                                   "those authorities, or add this one to tls_ca_file",
                                   name, authorities()));
        }
        add(Severity::LIKELY, "untrusted",
            fmt::format("{} does not lead to a root in {}: its issuer \"{}\" is missing; append an "
                        "intermediate certificate to tls_cert_file, or add a root to tls_ca_file",
                        name, authorities(), last.issuer));
    }

    bool should_be_trusted(const tls::CertificateInfo& last) const {
        if (!config_.tls_ca_file.empty()) return !(last.is_self_signed && pins_other_nodes());
        // Only the clients know their authorities, but a renewal should not lose part of its chain.
        if (running_ == nullptr) return false;
        const tls::ChainReport before = tls::verify_own_chain(*running_, tls::Usage::SERVER);
        return before.is_trusted() ||
               std::ranges::any_of(before.path, [&last](const tls::CertificateInfo& each) {
                   return each.position > 1 && !each.is_self_signed && each.subject == last.issuer;
               });
    }

    // Each node has a self-signed certificate, and trusts those of the others.
    bool pins_other_nodes() const {
        return has_tls_peers() &&
               std::ranges::all_of(config_.peers, [this](const PeerConfig& peer) {
                   return &peer == &own_ || tls::pins_host(context_, host_of(peer.addr));
               });
    }

    void check_client_usage() {
        const tls::ChainReport chain = tls::verify_own_chain(context_, tls::Usage::CLIENT);
        const auto fault =
            std::ranges::find(chain.faults, Kind::WRONG_USAGE, &tls::ChainFault::kind);
        if (fault == chain.faults.end()) return;
        add(peer_severity(), "clientAuth",
            named(fault->certificate) +
                " does not allow client authentication (clientAuth), which a node needs to connect "
                "to the others; public authorities omit it, so use a private one");
    }

    void check_unused() {
        const auto now = static_cast<std::uint64_t>(std::time(nullptr));
        for (const tls::CertificateInfo& certificate : chain_.unused) {
            if (certificate.expires_unix_s > now) continue;
            add(Severity::MINOR, "unused",
                fmt::format("{} has expired, on {}; the chain does not need it, so remove it",
                            named(certificate), certificate.valid_until));
        }
    }

    void check_names() {
        if (has_tls_peers()) check_name(peer_severity(), own_.addr, "this node's host in peers");
        const bool is_cluster = is_clustered(config_);
        if (config_.tls_client != "off" && !own_.client_addr.empty()) {
            check_name(Severity::LIKELY, own_.client_addr, "this node's client_addr in peers");
        } else if (config_.tls_client != "off" && is_cluster) {
            check_name(Severity::LIKELY, advertised_address(config_, config_.listen_client),
                       "where clients are redirected while this node leads; in peers, set its "
                       "client_addr to a host that the certificate names");
        }
        const std::string admin = admin_address_of(own_, config_.listen_admin);
        if (config_.tls_admin == "off" || !is_cluster || admin.empty()) return;
        check_name(is_loopback_host(host_of(admin)) ? Severity::MINOR : Severity::LIKELY, admin,
                   "where the other nodes' dashboards reach this one; set listen_admin to a host "
                   "that the certificate names");
    }

    void check_name(Severity severity, const std::string& address, std::string_view role) {
        const std::string host = host_of(address);
        const std::string kind = "name " + host;
        if (tls::own_certificate_names(context_, host) ||
            std::ranges::count(problems_, kind, &CertificateProblem::kind) > 0)
            return;
        const std::string hosts = tls::own_certificate_hosts(context_);
        add(severity, kind,
            fmt::format("{} does not name {}, which is {} (its subjectAltName {})",
                        named(chain_.path.at(0)), host, role,
                        hosts.empty() ? "is missing" : "has " + hosts));
    }

    static std::string host_of(const std::string& address) {
        return parse_address(address).value().host;
    }

    const Config& config_;
    const tls::Context& context_;
    const tls::Context* running_;
    const PeerConfig& own_;
    tls::ChainReport chain_;
    std::vector<CertificateProblem> problems_;
};

}  // namespace

std::vector<CertificateProblem> check_certificate(const Config& config, const tls::Context& context,
                                                  const tls::Context* running) {
    return CertificateCheck(config, context, running).run();
}

}  // namespace mortar
