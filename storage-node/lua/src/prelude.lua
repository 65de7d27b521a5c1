-- Makes the globals of scripts out of Lua's own, and of what the host gives. Runs once for each state.
--
-- What catches an error (pcall, xpcall, loadstring, a coroutine) first asks the host, which raises it again where the script is to end.
local host, shown, libraries = ...
local caught, caught_text, check = host.caught, host.caught_text, host.check
local create_loaded, concat, byte, kind = loadstring, table.concat, string.byte, type
local protected_call, handled_call, resume = pcall, xpcall, coroutine.resume
local protect = setmetatable

-- An empty table in front of another one, so that every write is seen, and refused. `getmetatable` answers with `decoy`.
local is_sealed = {}
local function seal(of, decoy)
  local front = protect({}, { __index = of, __newindex = host.refuse_write, __metatable = decoy or false })
  is_sealed[front] = true
  libraries[#libraries + 1] = front
  return front
end

local function after_text(ok, ...)
  if ok then return ok, ... end
  return false, caught_text((...))
end

local function after(ok, ...)
  if ok then return ok, ... end
  return false, caught((...))
end

local function after_handler(ok, ...)
  if not ok then check((...)) end
  return ok, ...
end

function shown.pcall(...)
  return after_text(protected_call(...))
end

function shown.xpcall(call, handle)
  return after_handler(handled_call(call, function(problem) return handle(caught(problem)) end))
end

-- Compiled code is not checked by Lua, so only text is loaded.
function shown.loadstring(text, name)
  if kind(text) == 'string' and byte(text) == 27 then return nil, 'attempt to load a binary chunk' end
  host.charge_code(text)
  return after_handler(create_loaded(text, name))
end

function shown.load(read, name)
  local parts = {}
  while true do
    local part = read()
    if part == nil or part == '' then break end
    parts[#parts + 1] = part
  end
  return shown.loadstring(concat(parts), name or '=(load)')
end

-- A search is paid for before it begins: see patterns.rs.
local rehearse, find, gmatch, gsub, match = host.rehearse, string.find, string.gmatch, string.gsub, string.match

function string.find(...)
  local text, pattern, start, is_plain = ...
  if is_plain then host.rehearse_plain(text, pattern, start) else rehearse(text, pattern, start, 1, true) end
  return find(...)
end

function string.match(...)
  local text, pattern, start = ...
  rehearse(text, pattern, start, 1, true)
  return match(...)
end

function string.gsub(...)
  local text, pattern, replacement, limit = ...
  rehearse(text, pattern, 1, limit, true, replacement)
  return gsub(...)
end

function string.gmatch(...)
  local text, pattern = ...
  rehearse(text, pattern, 1, nil, false)
  return gmatch(...)
end
string.gfind = string.gmatch

local charge, is_native, longest, raise = host.charge, host.is_native, host.longest, error

-- Refuses an argument in Lua's words, at the line of the script.
local function expect(name, position, wanted, value)
  if kind(value) == wanted then return end
  raise('bad argument #' .. position .. " to '" .. name .. "' (" .. wanted .. ' expected, got ' .. kind(value) .. ')', 3)
end

-- Instructions are counted only in functions of Lua. So a function of C that calls back is given one of those, and can be stopped at each call.
local function counted(callback)
  if not is_native(callback) then return callback end
  return function(first, second) return (callback(first, second)) end
end

for _, name in ipairs { 'foreach', 'foreachi' } do
  local foreach = table[name]
  table[name] = function(list, visit)
    expect(name, 1, 'table', list)
    expect(name, 2, 'function', visit)
    return foreach(list, counted(visit))
  end
end

-- Comparing strings of up to so many bytes takes no longer than the instructions around it.
local SHORT_BYTES = 256
local sort = table.sort

local function is_less(first, second) return first < second end

local function charging(order)
  return function(first, second)
    if kind(first) == 'string' and kind(second) == 'string' then charge((#first < #second and #first or #second) / 64) end
    return (order(first, second))
  end
end

function table.sort(list, order)
  expect('sort', 1, 'table', list)
  if order == nil then order = is_less end
  expect('sort', 2, 'function', order)
  sort(list, longest(list) > SHORT_BYTES and charging(order) or counted(order))
end

-- Lua refuses more than UNPACKED_MAX results before it copies any, and FEW are paid for by the instructions here.
local UNPACKED_MAX, FEW = 8000, 32
local unpack, number = unpack, tonumber

function shown.unpack(list, first, last)
  if kind(list) ~= 'table' then expect('unpack', 1, 'table', list) end
  local count = #list
  if first or last then count = (last and number(last) or count) - (first and number(first) or 1) end
  -- Lua cuts the bounds down to C's int, so a count out of range may still give many results.
  if not (count >= -UNPACKED_MAX and count <= UNPACKED_MAX) then count = UNPACKED_MAX end
  if count > FEW then charge(count / 2) end
  -- Its arguments count against UNPACKED_MAX, so absent ones are not passed.
  if last ~= nil then return unpack(list, first, last) end
  if first ~= nil then return unpack(list, first) end
  return unpack(list)
end

local setmetatable = setmetatable
function shown.setmetatable(...)
  if is_sealed[(...)] then raise('Attempt to modify a readonly table', 2) end
  return setmetatable(...)
end

-- The host decides when garbage is collected.
function shown.collectgarbage(what)
  return what == 'count' and collectgarbage('count') or 0
end

for _, name in ipairs {
  'assert', 'error', 'gcinfo', 'getmetatable', 'ipairs', 'next', 'pairs', 'rawequal', 'rawget', 'rawset', 'select', 'tonumber',
  'tostring', 'type', '_VERSION',
} do
  shown[name] = _G[name]
end

local coroutines = {}
for name, of in pairs(coroutine) do coroutines[name] = of end
-- Each coroutine counts its instructions anew, and a short one ends before they are looked at. So it pays for them in advance.
local create = coroutine.create
function coroutines.create(...)
  host.step()
  return create(...)
end

-- Lua's own `wrap` puts a line before the error of the allocator, which then looks like one of the script.
local function after_wrapped(ok, ...)
  if ok then return ... end
  check((...))
  -- Level 2 is the tail call.
  raise((...), 3)
end

function coroutines.wrap(...)
  local thread = coroutines.create(...)
  return function(...) return after_wrapped(resume(thread, ...)) end
end

function coroutines.resume(...)
  return after(resume(...))
end

math.random, math.randomseed = host.random, host.seed_random
getmetatable('').__metatable = false
for name, library in pairs { coroutine = coroutines, math = math, string = string, table = table } do
  shown[name] = seal(library)
end
for name, library in pairs(host.libraries) do
  shown[name] = seal(library)
end

-- The global `redis` while a library registers its functions.
host.registrar = protect({}, { __index = host.libraries.redis })
host.registrar_front = seal(host.registrar)

protect(shown, { __index = host.refuse_read })
shown._G = seal(shown, seal({}))
return shown._G, function(call, keys, arguments)
  if keys then return handled_call(function() return call(keys, arguments) end, host.describe) end
  return handled_call(call, host.describe)
end
