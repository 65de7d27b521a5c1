-- Makes the globals of scripts out of Lua's own, and of what the host gives. Runs once for each state.
--
-- What catches an error (pcall, xpcall, coroutine.resume) first asks the host, which raises it again where the script is to end.
local host, shown, libraries = ...
local caught, caught_text, check = host.caught, host.caught_text, host.check
local create_loaded, concat, byte, kind = loadstring, table.concat, string.byte, type
local protected_call, handled_call, resume = pcall, xpcall, coroutine.resume
local protect = setmetatable

-- An empty table in front of another one, so that every write is seen, and refused.
local function seal(of)
  local front = protect({}, { __index = of, __newindex = host.refuse_write, __metatable = false })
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
  return create_loaded(text, name)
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
local rehearse, find, gmatch, gsub, match, rep = host.rehearse, string.find, string.gmatch, string.gsub, string.match, string.rep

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
  local text, pattern, _, limit = ...
  rehearse(text, pattern, 1, limit, true)
  return gsub(...)
end

function string.gmatch(...)
  local text, pattern = ...
  rehearse(text, pattern, 1, nil, false)
  return gmatch(...)
end
string.gfind = string.gmatch

-- To repeat nothing takes no memory, and so nothing else would end it.
function string.rep(...)
  if ... == '' then return '' end
  return rep(...)
end

-- The host decides when garbage is collected.
function shown.collectgarbage(what)
  return what == 'count' and collectgarbage('count') or 0
end

for _, name in ipairs {
  'assert', 'error', 'gcinfo', 'getmetatable', 'ipairs', 'next', 'pairs', 'rawequal', 'rawget', 'rawset', 'select', 'setmetatable', 'tonumber',
  'tostring', 'type', 'unpack', '_VERSION',
} do
  shown[name] = _G[name]
end

local coroutines = {}
for name, of in pairs(coroutine) do coroutines[name] = of end
-- Each coroutine counts its instructions anew, and a short one ends before they are looked at. So it pays for them in advance.
for _, name in ipairs { 'create', 'wrap' } do
  local begin = coroutine[name]
  coroutines[name] = function(...)
    host.step()
    return begin(...)
  end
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

protect(shown, { __index = host.refuse_read })
shown._G = seal(shown)
return shown._G, function(call, keys, arguments)
  if keys then return handled_call(function() return call(keys, arguments) end, host.describe) end
  return handled_call(call, host.describe)
end
