//! Places on the earth as scores of a sorted set, and which ranges of scores cover an area.
//!
//! The map is cut in half 26 times in each direction. Each cut says one bit, those of longitude and latitude in turn, so a score has 52 bits, and a cell of the map is
//! a range of scores: the more cuts, the shorter the range. (G. M. Morton, 1966; the numbers are Redis's, so that scores and distances are its own.)

use std::ops::Range;

/// The radius of the earth, in metres.
const EARTH_RADIUS_METRES: f64 = 6_372_797.560856;

/// Half of the equator on Mercator's map, in metres.
const MERCATOR_METRES_MAX: f64 = 20_037_726.37;

/// How often a score cuts the map in each direction.
const CUTS: u32 = 26;

/// The cell of a place and those around it: so many columns to the east, and rows to the north.
const AROUND: [(i32, i32); 9] = [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];

/// Every other group of 1, 2, 4, 8, 16 and 32 bits. With these masks, bits are interleaved in five steps.
const STRIPES: [u64; 6] =
    [0x5555_5555_5555_5555, 0x3333_3333_3333_3333, 0x0f0f_0f0f_0f0f_0f0f, 0x00ff_00ff_00ff_00ff, 0x0000_ffff_0000_ffff, 0xffff_ffff];

/// A place, in degrees.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Place {
    pub(crate) longitude: f64,
    pub(crate) latitude: f64,
}

/// Between two degrees.
#[derive(Clone, Copy, Debug)]
struct Degrees {
    min: f64,
    max: f64,
}

/// Mercator's map ends before the poles.
const LATITUDES: Degrees = Degrees { min: -85.05112878, max: 85.05112878 };
const LONGITUDES: Degrees = Degrees { min: -180.0, max: 180.0 };
/// Those of geohashes as others write them.
const ALL_LATITUDES: Degrees = Degrees { min: -90.0, max: 90.0 };

impl Degrees {
    fn contain(self, degrees: f64) -> bool {
        (self.min..=self.max).contains(&degrees)
    }

    /// Which of 2^cuts equal parts has a degree.
    fn part(self, degrees: f64, cuts: u32) -> u32 {
        ((degrees - self.min) / (self.max - self.min) * (1_u64 << cuts) as f64) as u32
    }

    /// Such a part.
    fn of_part(self, part: u32, cuts: u32) -> Degrees {
        let degree = |part: f64| self.min + part / (1_u64 << cuts) as f64 * (self.max - self.min);
        Degrees { min: degree(part.into()), max: degree(f64::from(part) + 1.0) }
    }

    fn middle(self) -> f64 {
        (self.min + self.max) / 2.0
    }
}

impl Place {
    /// Whether it lies on the map.
    pub(crate) fn is_on_map(self) -> bool {
        LONGITUDES.contain(self.longitude) && LATITUDES.contain(self.latitude)
    }

    /// The score of a place on the map.
    pub(crate) fn score(self) -> f64 {
        Cell::of(self, CUTS, LATITUDES).bits() as f64
    }

    /// The middle of the cell that a score stands for.
    pub(crate) fn of_score(score: f64) -> Place {
        let cell = Cell::of_bits(score as i64 as u64, CUTS);
        let (longitudes, latitudes) = cell.area();
        Place {
            longitude: longitudes.middle().clamp(LONGITUDES.min, LONGITUDES.max),
            latitude: latitudes.middle().clamp(LATITUDES.min, LATITUDES.max),
        }
    }

    /// The eleven characters by which other systems know the place.
    pub(crate) fn geohash(self) -> String {
        const ALPHABET: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
        const CHARACTERS: u32 = 11;
        let bits = Cell::of(self, CUTS, ALL_LATITUDES).bits();
        // Ten characters have 50 bits, and for the last one too few are left.
        let character = |index: u32| if index < CHARACTERS - 1 { bits >> (2 * CUTS - 5 * (index + 1)) & 31 } else { 0 };
        (0..CHARACTERS).map(|index| char::from(ALPHABET[character(index) as usize])).collect()
    }

    /// The distance along the surface, in metres, by the haversine formula.
    pub(crate) fn metres_to(self, other: Place) -> f64 {
        let half_chord = ((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0).sin();
        if half_chord == 0.0 {
            return self.metres_north_to(other);
        }
        let (one, two) = (self.latitude.to_radians(), other.latitude.to_radians());
        let rise = ((two - one) / 2.0).sin();
        let square = rise * rise + one.cos() * two.cos() * half_chord * half_chord;
        2.0 * EARTH_RADIUS_METRES * square.sqrt().asin()
    }

    /// How far the latitudes lie apart, in metres.
    fn metres_north_to(self, other: Place) -> f64 {
        EARTH_RADIUS_METRES * (other.latitude.to_radians() - self.latitude.to_radians()).abs()
    }
}

/// What lies around a place.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    /// All within this radius, in metres.
    Circle(f64),
    /// A box of this width and height, in metres, in the middle of which the place lies.
    Rectangle(f64, f64),
}

impl Shape {
    /// How far a place inside lies from the middle, in metres; none where it lies outside.
    pub(crate) fn metres_inside(self, middle: Place, place: Place) -> Option<f64> {
        match self {
            Shape::Circle(radius) => Some(middle.metres_to(place)).filter(|metres| *metres <= radius),
            Shape::Rectangle(width, height) => {
                let same_latitude = Place { latitude: place.latitude, ..middle };
                let is_outside = middle.metres_north_to(place) > height / 2.0 || place.metres_to(same_latitude) > width / 2.0;
                (!is_outside).then(|| middle.metres_to(place))
            }
        }
    }

    /// Half of the width and of the height, and how far the farthest place inside lies from the middle, in metres.
    fn extent(self) -> (f64, f64, f64) {
        match self {
            Shape::Circle(radius) => (radius, radius, radius),
            Shape::Rectangle(width, height) => {
                (width / 2.0, height / 2.0, ((width / 2.0) * (width / 2.0) + (height / 2.0) * (height / 2.0)).sqrt())
            }
        }
    }

    /// The degrees between which everything inside lies.
    fn bounds(self, middle: Place) -> (Degrees, Degrees) {
        let (half_width, half_height, _) = self.extent();
        let north = (half_height / EARTH_RADIUS_METRES).to_degrees();
        // Degrees of longitude are the shorter the nearer they are to a pole.
        let nearer_pole = if middle.latitude < 0.0 { middle.latitude - north } else { middle.latitude + north };
        let east = (half_width / EARTH_RADIUS_METRES / nearer_pole.to_radians().cos()).to_degrees();
        let around = |degrees: f64, distance: f64| Degrees { min: degrees - distance, max: degrees + distance };
        (around(middle.longitude, east), around(middle.latitude, north))
    }

    /// Ranges of scores that have all places inside, and others: those of the cell of the middle, and of the cells around it, in the order in which Redis looks at them.
    pub(crate) fn cells(self, middle: Place) -> Vec<Range<f64>> {
        let (longitudes, latitudes) = self.bounds(middle);
        let mut cuts = cuts_for(self.extent().2, middle.latitude);
        let mut cell = Cell::of(middle, cuts, LATITUDES);
        // Near the edge of its cell the middle may see beyond the next one.
        let sees_farther = |cell: Cell| {
            let (east, west) = (cell.neighbor(1, 0).area().0, cell.neighbor(-1, 0).area().0);
            let (north, south) = (cell.neighbor(0, 1).area().1, cell.neighbor(0, -1).area().1);
            north.max < latitudes.max || south.min > latitudes.min || east.max < longitudes.max || west.min > longitudes.min
        };
        if cuts > 1 && sees_farther(cell) {
            cuts -= 1;
            cell = Cell::of(middle, cuts, LATITUDES);
        }
        let (cell_longitudes, cell_latitudes) = cell.area();
        // Whether something inside lies beyond an edge of the cell. Where cells are very large all around it are looked at.
        let is_needed = |east: i32, north: i32| {
            let is_beyond = |step: i32, cell: Degrees, shape: Degrees| match step {
                1 => cell.max <= shape.max,
                -1 => cell.min >= shape.min,
                _ => true,
            };
            cuts < 2 || is_beyond(east, cell_longitudes, longitudes) && is_beyond(north, cell_latitudes, latitudes)
        };
        let mut cells: Vec<Cell> =
            AROUND.into_iter().filter(|(east, north)| is_needed(*east, *north)).map(|(east, north)| cell.neighbor(east, north)).collect();
        // On a map of few cells the next one to the east is the next one to the west.
        cells.dedup();
        cells.into_iter().map(Cell::scores).collect()
    }
}

/// How often to cut the map so that a circle around a place fits into its cell and those around it.
fn cuts_for(radius: f64, latitude: f64) -> u32 {
    if radius == 0.0 {
        return CUTS;
    }
    let (mut cuts, mut reach) = (-1, radius);
    while reach < MERCATOR_METRES_MAX {
        reach *= 2.0;
        cuts += 1;
    }
    // Towards the poles cells are narrow.
    cuts -= i32::from(latitude.abs() > 66.0) + i32::from(latitude.abs() > 80.0);
    cuts.clamp(1, CUTS as i32) as u32
}

/// A cell of the map after some cuts in each direction: its column and its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Cell {
    column: u32,
    row: u32,
    cuts: u32,
}

impl Cell {
    fn of(place: Place, cuts: u32, latitudes: Degrees) -> Cell {
        Cell { column: LONGITUDES.part(place.longitude, cuts), row: latitudes.part(place.latitude, cuts), cuts }
    }

    fn of_bits(bits: u64, cuts: u32) -> Cell {
        let every_other = |bits: u64| (0..5).fold(bits & STRIPES[0], |bits, step| (bits | bits >> (1 << step)) & STRIPES[step + 1]) as u32;
        Cell { column: every_other(bits >> 1), row: every_other(bits), cuts }
    }

    /// The bits of column and row in turn.
    fn bits(self) -> u64 {
        let spread = |number: u32| (0..5).rfold(u64::from(number), |bits, step| (bits | bits << (1 << step)) & STRIPES[step]);
        spread(self.column) << 1 | spread(self.row)
    }

    /// The cell so many columns to the east and rows to the north. The map has no edge here.
    fn neighbor(self, east: i32, north: i32) -> Cell {
        let step = |from: u32, by: i32| if by == 0 { from } else { from.wrapping_add_signed(by) & (u32::MAX >> (32 - self.cuts)) };
        Cell { column: step(self.column, east), row: step(self.row, north), ..self }
    }

    fn area(self) -> (Degrees, Degrees) {
        (LONGITUDES.of_part(self.column, self.cuts), LATITUDES.of_part(self.row, self.cuts))
    }

    /// The scores of the places inside.
    fn scores(self) -> Range<f64> {
        let score = |bits: u64| (bits << (2 * (CUTS - self.cuts))) as f64;
        score(self.bits())..score(self.bits() + 1)
    }
}
