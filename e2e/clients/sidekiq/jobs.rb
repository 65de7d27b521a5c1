# Sidekiq runs jobs of 100 kB that fail once and are retried: ruby jobs.rb PLAIN_PORT
#
# A job that waits for its retry is one member of a sorted set, payload included.
load File.join(__dir__, "Gemfile")
require "sidekiq/cli"

JOBS = 20
PAYLOAD_BYTES = 100_000
DEADLINE_SECONDS = 60

PAYLOADS = Array.new(JOBS) { |number| Random.new(number).bytes(PAYLOAD_BYTES / 2).unpack1("H*") } #: Array[String]
# The payload that each attempt of each job received.
ATTEMPTS = Array.new(JOBS) { [] } #: Array[Array[String]]

# The failure of a job's first attempt.
class PlannedError < StandardError; end

class FailOnce
  include Sidekiq::Worker
  sidekiq_options retry: 1
  # Sidekiq adds up to nine seconds at random.
  sidekiq_retry_in { 1 }

  #: (Integer, String) -> void
  def perform(number, payload)
    ATTEMPTS[number] << payload
    raise PlannedError if ATTEMPTS[number].size == 1
  end
end

#: () -> Integer
def unretried = ATTEMPTS.count { |seen| seen.size < 2 }

#: () -> String
def check
  Timeout.timeout(DEADLINE_SECONDS) do
    PAYLOADS.each_with_index { |payload, number| FailOnce.perform_async(number, payload) }
    sleep 0.05 until unretried.zero?
  end
  ATTEMPTS.zip(PAYLOADS).each_with_index do |(seen, payload), number|
    return "wrong: job #{number} had #{seen.size} attempts, #{seen.count(payload)} with its payload" if seen != [payload, payload]
  end
  left = [Sidekiq::Queue, Sidekiq::RetrySet, Sidekiq::DeadSet].sum { |place| place.new.size }
  left.zero? ? "ok" : "wrong: #{left} jobs are left in the queue, the retry set or the dead set"
rescue StandardError => error
  "error: #{error.message}; #{unretried} of #{JOBS} jobs were not retried"
end

#: () -> bot
def check_and_exit
  verdict = check
  puts verdict
  $stdout.flush
  # The worker occupies the main thread, and `exit` would end only this one.
  exit!(verdict == "ok")
end

# This version of Sidekiq calls its Redis client in ways that the client warns about.
Redis.silence_deprecations = true
Sidekiq.configure_server do |config|
  config.redis = { url: "redis://127.0.0.1:#{ARGV.fetch(0)}" }
  config.options[:poll_interval_average] = 0.5
  # The default handler logs the whole job, and the planned failures too.
  config.error_handlers.replace([->(error, _context) { warn error.inspect unless error.is_a?(PlannedError) }])
  config.on(:startup) { Thread.new { check_and_exit } }
end

worker = Sidekiq::CLI.instance
worker.parse(["--require", File.expand_path(__FILE__), "--concurrency", "4"])
Sidekiq.logger.level = Logger::ERROR
worker.run(boot_app: false)
